package metrics

import "github.com/prometheus/client_golang/prometheus"

// Exports are figures of the Redis servers that follow a node, and of its feed of changes.
type Exports struct {
	Replicas, Readers int64
	Lag               uint64 // log entries that the slowest replica has not confirmed
	JournalBytes      int64
	OldestIndex       uint64 // the lowest from of the feed
	// These count from the start.
	Full, Continued, Slow, Changes, Gone int64
}

var (
	descReplicas = desc("export_replicas", "Redis servers that follow this node.")
	descLag      = desc("export_lag", "Log entries that the slowest of them has not confirmed.")
	descSyncs    = desc("export_syncs_total", "Connections of such servers that got a full copy, or continued.", "kind")
	descSlow     = desc("export_slow_total", "Such servers, and readers of the feed, that were cut because they left too much unread.")
	descReaders  = desc("changes_readers", "Readers of the feed of changes.")
	descChanges  = desc("changes_sent_total", "Changes that readers of the feed got.")
	descGone     = desc("changes_gone_total", "Readers of the feed whose changes were no longer kept.")
	descJournal  = desc("changes_bytes", "Memory that the kept changes take.")
	descOldest   = desc("changes_oldest_index", "Log index after which all changes are kept.")
)

// WatchExports adds those figures. Call it once.
func (r *Registry) WatchExports(src func() Exports) { r.registry.MustRegister(exportCollector(src)) }

type exportCollector func() Exports

// Describe implements prometheus.Collector, as collector does.
func (exportCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (src exportCollector) Collect(out chan<- prometheus.Metric) {
	e := src()
	for d, v := range map[*prometheus.Desc]float64{
		descReplicas: float64(e.Replicas), descLag: float64(e.Lag), descReaders: float64(e.Readers),
		descJournal: float64(e.JournalBytes), descOldest: float64(e.OldestIndex),
	} {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v)
	}
	for d, v := range map[*prometheus.Desc]int64{descSlow: e.Slow, descChanges: e.Changes, descGone: e.Gone} {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v))
	}
	out <- prometheus.MustNewConstMetric(descSyncs, prometheus.CounterValue, float64(e.Full), "full")
	out <- prometheus.MustNewConstMetric(descSyncs, prometheus.CounterValue, float64(e.Continued), "continued")
}
