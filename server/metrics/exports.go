package metrics

import "github.com/prometheus/client_golang/prometheus"

// Exports holds the statistics of Redis replicas and the change feed.
type Exports struct {
	Replicas, Readers int64
	Lag               uint64 // log entries not acknowledged by the slowest replica
	BacklogBytes      int64
	OldestIndex       uint64 // the lowest log index from which a feed reader can start
	// Cumulative counters.
	Full, Continued, Slow, Changes, Gone int64
}

var (
	descReplicas = desc("export_replicas", "Redis replicas connected to this node.")
	descLag      = desc("export_lag", "Log entries not yet acknowledged by the slowest Redis replica.")
	descSyncs    = desc("export_syncs_total", "Full and partial resyncs of Redis replicas.", "kind")
	descSlow     = desc("export_slow_total", "Redis replicas and feed readers disconnected for being too slow.")
	descReaders  = desc("changes_readers", "Connected change feed readers.")
	descChanges  = desc("changes_sent_total", "Changes sent to feed readers.")
	descGone     = desc("changes_gone_total", "Feed readers whose position had left the backlog.")
	descBacklog  = desc("changes_bytes", "Memory used by the change backlog.")
	descOldest   = desc("changes_oldest_index", "Log index after which all changes are retained.")
)

// WatchExports registers the export metrics. It must be called at most once.
func (r *Registry) WatchExports(src func() Exports) { r.registry.MustRegister(exportCollector(src)) }

type exportCollector func() Exports

// Describe implements prometheus.Collector. See collector.Describe.
func (exportCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (src exportCollector) Collect(out chan<- prometheus.Metric) {
	e := src()
	for d, v := range map[*prometheus.Desc]float64{
		descReplicas: float64(e.Replicas), descLag: float64(e.Lag), descReaders: float64(e.Readers),
		descBacklog: float64(e.BacklogBytes), descOldest: float64(e.OldestIndex),
	} {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v)
	}
	for d, v := range map[*prometheus.Desc]int64{descSlow: e.Slow, descChanges: e.Changes, descGone: e.Gone} {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v))
	}
	out <- prometheus.MustNewConstMetric(descSyncs, prometheus.CounterValue, float64(e.Full), "full")
	out <- prometheus.MustNewConstMetric(descSyncs, prometheus.CounterValue, float64(e.Continued), "continued")
}
