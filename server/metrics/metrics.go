// Package metrics exposes a node's Prometheus metrics. Events are recorded through a Registry;
// everything else is read from a Source at scrape time. The package depends on neither the server
// nor the Raft implementation.
package metrics

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/raftkv/raftkv/cluster/api"
)

// Connections counts RESP client connections.
type Connections struct {
	Open               int64
	Accepted, Rejected int64 // cumulative
}

// Database holds the key counts of one database.
type Database struct{ Keys, Expires int }

// Source supplies values at scrape time. Every function except Backups is required, and all must be
// safe for concurrent use.
type Source struct {
	Connections func() Connections
	// Commands calls each with every command's name and call count. Names must come from
	// declarations, never from clients, to bound cardinality.
	Commands func(each func(name string, calls int64))
	// Databases returns the counts by database index, or nil while a slow log entry holds the
	// keyspace lock.
	Databases func() []Database
	// Bytes returns the memory used by keys and values.
	Bytes func() int64
	// Status returns the data of RAFT.STATUS. Nodes that do not respond before ctx is done count as
	// unreachable.
	Status func(ctx context.Context) api.Status
	// LastSnapshot returns the Unix time of the last completed snapshot, or 0.
	LastSnapshot func() int64
	// SnapshotUnloadable reports whether the latest snapshot failed validation.
	SnapshotUnloadable func() bool
	// Backups returns the status of scheduled backups; see backup.Status. It is nil if there is no
	// schedule.
	Backups func() (last, failures int64)
	// Version and Commit identify the binary.
	Version, Commit string
}

// Registry holds a node's metrics.
type Registry struct {
	registry *prometheus.Registry
	writes   prometheus.Histogram
	batches  prometheus.Histogram
}

// scrapeTimeout bounds how long a scrape waits for other nodes.
const scrapeTimeout = 500 * time.Millisecond

// New returns a Registry with the process and Go runtime collectors registered.
func New() *Registry {
	r := &Registry{
		registry: prometheus.NewRegistry(),
		writes: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "raftkv_write_seconds", Help: "Time until a write was durable on a quorum; a pipelined write counts the whole pipeline's time.",
			Buckets: prometheus.ExponentialBucketsRange(100e-6, 10, 21),
		}),
		batches: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "raftkv_batch_proposals", Help: "Proposals in a log entry that this node proposed.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 13),
		}),
	}
	r.registry.MustRegister(r.writes, r.batches,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// Watch registers the metrics read from src. It must be called at most once.
func (r *Registry) Watch(src Source) { r.registry.MustRegister(&collector{src}) }

// Write records the latency of a write.
func (r *Registry) Write(took time.Duration) { r.writes.Observe(took.Seconds()) }

// Batch records the number of proposals in a log entry.
func (r *Registry) Batch(proposals int) { r.batches.Observe(float64(proposals)) }

// Handler returns the handler for GET /metrics.
func (r *Registry) Handler() http.Handler {
	return promhttp.HandlerFor(r.registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: 4,
		Timeout:             10 * time.Second,
	})
}

// collector reads a Source at scrape time.
type collector struct{ src Source }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("raftkv_"+name, help, labels, nil)
}

var (
	descInfo      = desc("info", "Identity of this node; always 1.", "node_id", "cluster_id", "version", "commit")
	descOpen      = desc("connections", "Redis clients connected now.")
	descAccepted  = desc("connections_accepted_total", "Redis client connections accepted.")
	descRejected  = desc("connections_rejected_total", "Connections rejected because of maxclients.")
	descCommands  = desc("commands_total", "Client commands executed.", "command")
	descKeys      = desc("keys", "Keys in a database.", "db")
	descExpires   = desc("keys_expiring", "Keys in a database that have an expiry time.", "db")
	descBytes     = desc("keys_bytes", "Memory used by keys and values.")
	descRole      = desc("raft_role", "1 for this node's current role, 0 for the other roles.", "role")
	descVersion   = desc("raft_cluster_version", "Cluster version, which decides how commands behave; it rises once all members support a newer one.")
	descTerm      = desc("raft_term", "Current Raft term.")
	descHasLeader = desc("raft_has_leader", "1 if this node knows a leader.")
	descCommit    = desc("raft_commit_index", "Last log index known to be committed.")
	descApplied   = desc("raft_applied_index", "Last log index applied here.")
	descLast      = desc("raft_last_log_index", "Last index of this node's log.")
	descSnapIndex = desc("raft_snapshot_index", "Log index of the last snapshot.")
	descSnapTime  = desc("raft_last_snapshot_timestamp_seconds", "Completion time of the last snapshot; 0 if there is none.")
	descSnapBad   = desc("raft_snapshot_unloadable", "1 if this node's latest snapshot failed validation and was discarded; the log grows until one succeeds.")
	descBackup    = desc("backup_last_success_timestamp_seconds", "Start time of the latest successful scheduled backup; 0 if there is none. Requires --backup-to.")
	descBackupBad = desc("backup_failures_total", "Failed scheduled backup attempts on this node.")
	descDiverged  = desc("raft_diverged", "1 if an audit found that this node's state differs, until the node is rebuilt.")
	descAuditTime = desc("raft_last_audit_timestamp_seconds", "Completion time of the last audit known to this node; 0 if there is none.")
	descAuditBad  = desc("raft_audit_differing_nodes", "Nodes whose state differed or was undecided in the last audit.")
	descSlowIndex = desc("raft_slow_entry_index", "Log index of the entry that has been running for more than a second; 0 if there is none.")
	descSlowTime  = desc("raft_slow_entry_seconds", "How long the current slow log entry has been running; 0 if there is none.")
	descSlowCount = desc("raft_slow_entries_total", "Log entries that ran for more than a second, since the start.")
	descPeerUp    = desc("raft_node_reachable", "1 if the member responded during this scrape.", "id")
	descPeerFault = desc("raft_node_problem", "1 if the member is running but peers cannot connect to it or its binary is too old.", "id")
	descPeerLag   = desc("raft_node_lag", "Log entries by which the member lags; reported only for reachable members.", "id")
)

// Describe implements prometheus.Collector. Describing nothing makes this an unchecked collector,
// which avoids a second list of metrics; the registry validates them on collection.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v int64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	conns := c.src.Connections()
	gauge(descOpen, float64(conns.Open))
	counter(descAccepted, conns.Accepted)
	counter(descRejected, conns.Rejected)
	c.src.Commands(func(name string, calls int64) { counter(descCommands, calls, name) })
	for n, db := range c.src.Databases() {
		gauge(descKeys, float64(db.Keys), strconv.Itoa(n))
		gauge(descExpires, float64(db.Expires), strconv.Itoa(n))
	}
	gauge(descBytes, float64(c.src.Bytes()))
	gauge(descSnapTime, float64(c.src.LastSnapshot()))
	gauge(descSnapBad, oneIf(c.src.SnapshotUnloadable()))
	if c.src.Backups != nil {
		last, failures := c.src.Backups()
		gauge(descBackup, float64(last))
		counter(descBackupBad, failures)
	}
	c.collectRaft(gauge, counter)
}

func (c *collector) collectRaft(gauge func(*prometheus.Desc, float64, ...string), counter func(*prometheus.Desc, int64, ...string)) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	st := c.src.Status(ctx)
	gauge(descInfo, 1, st.NodeID, st.ClusterID, c.src.Version, c.src.Commit)
	for _, role := range []api.Role{api.Leader, api.Follower, api.Candidate, api.Learner, api.Removed, api.Diverged} {
		gauge(descRole, oneIf(st.Role == role), string(role))
	}
	gauge(descVersion, float64(st.ClusterVersion))
	gauge(descTerm, float64(st.Term))
	gauge(descHasLeader, oneIf(st.Leader.ID != ""))
	gauge(descCommit, float64(st.CommitIndex))
	gauge(descApplied, float64(st.AppliedIndex))
	gauge(descLast, float64(st.LastLogIndex))
	gauge(descSnapIndex, float64(st.SnapshotIndex))
	gauge(descSlowIndex, float64(st.Slow.Index))
	gauge(descSlowTime, st.Slow.Running.Seconds())
	counter(descSlowCount, st.Slow.Total)
	gauge(descDiverged, oneIf(st.Role == api.Diverged))
	gauge(descAuditTime, float64(st.Audit.Time))
	gauge(descAuditBad, float64(differing(st.Audit)))
	for _, n := range st.Nodes {
		gauge(descPeerUp, oneIf(n.Reachable), n.ID)
		gauge(descPeerFault, oneIf(n.Problem != ""), n.ID)
		if n.Reachable {
			gauge(descPeerLag, float64(n.Lag), n.ID)
		}
	}
}

func differing(r api.AuditReport) (count int) {
	for _, n := range r.Nodes {
		if n.Verdict == api.AuditDiffers || n.Verdict == api.AuditUndecided {
			count++
		}
	}
	return count
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
