// Package metrics provides a node's metrics for Prometheus. The node reports events by
// calling a Registry's methods. Everything else comes from a Source, which is asked when
// /metrics is read. The package knows neither server nor cluster.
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

// Connections are counts of Redis clients.
type Connections struct {
	Open               int64
	Accepted, Rejected int64 // since the start
}

// Database is the content of one database.
type Database struct{ Keys, Expires int }

// Source is asked when /metrics is read. Every function but Backups is required, and may be
// called from any goroutine.
type Source struct {
	Connections func() Connections
	// Commands calls each for every command, with its name and how often it was run. The
	// names come from declarations, never from clients, because each name is a new series.
	Commands func(each func(name string, calls int64))
	// Databases are indexed by number. There are none while a slow log entry locks the keyspace.
	Databases func() []Database
	// Bytes is the memory that keys and values take.
	Bytes func() int64
	// Status returns what RAFT.STATUS shows. Nodes that do not answer within ctx count as
	// unreachable.
	Status func(ctx context.Context) api.Status
	// LastSnapshot is when the last snapshot was finished, in Unix seconds; 0 means never.
	LastSnapshot func() int64
	// SnapshotUnloadable reports whether the latest snapshot failed validation.
	SnapshotUnloadable func() bool
	// Backups tells how the scheduled backups fare; see backup.Status. It is nil without a schedule.
	Backups func() (last, failures int64)
	// Version and Commit are the program's.
	Version, Commit string
}

// Registry holds a node's metrics.
type Registry struct {
	registry *prometheus.Registry
	writes   prometheus.Histogram
	batches  prometheus.Histogram
}

// scrapeTimeout bounds the wait for other nodes when /metrics is read.
const scrapeTimeout = 500 * time.Millisecond

// New returns a Registry that already has the metrics of the process and of Go's runtime.
func New() *Registry {
	r := &Registry{
		registry: prometheus.NewRegistry(),
		writes: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "raftkv_write_seconds", Help: "Time until a majority had a write on disk; each write of a pipeline takes as long as the whole pipeline.",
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

// Watch adds the metrics that come from src. Call it once.
func (r *Registry) Watch(src Source) { r.registry.MustRegister(&collector{src}) }

// Write records how long a write took.
func (r *Registry) Write(took time.Duration) { r.writes.Observe(took.Seconds()) }

// Batch records how many proposals a log entry has.
func (r *Registry) Batch(proposals int) { r.batches.Observe(float64(proposals)) }

// Handler answers GET /metrics.
func (r *Registry) Handler() http.Handler {
	return promhttp.HandlerFor(r.registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: 4,
		Timeout:             10 * time.Second,
	})
}

// collector asks a Source when the metrics are read.
type collector struct{ src Source }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("raftkv_"+name, help, labels, nil)
}

var (
	descInfo      = desc("info", "Identity of this node; always 1.", "node_id", "cluster_id", "version", "commit")
	descOpen      = desc("connections", "Redis clients connected now.")
	descAccepted  = desc("connections_accepted_total", "Connections of Redis clients accepted since the start.")
	descRejected  = desc("connections_rejected_total", "Connections refused since the start because of maxclients.")
	descCommands  = desc("commands_total", "Commands run for clients since the start.", "command")
	descKeys      = desc("keys", "Keys in a database.", "db")
	descExpires   = desc("keys_expiring", "Keys in a database that have an expiry time.", "db")
	descBytes     = desc("keys_bytes", "Memory that keys and values take.")
	descRole      = desc("raft_role", "1 for the role that this node has now, 0 for the others.", "role")
	descVersion   = desc("raft_cluster_version", "Cluster version, which decides how commands behave; it rises once all members support a newer one.")
	descTerm      = desc("raft_term", "Current Raft term.")
	descHasLeader = desc("raft_has_leader", "1 if this node knows a leader.")
	descCommit    = desc("raft_commit_index", "Last log index known to be committed.")
	descApplied   = desc("raft_applied_index", "Last log index applied here.")
	descLast      = desc("raft_last_log_index", "Last index of this node's log.")
	descSnapIndex = desc("raft_snapshot_index", "Log index of the last snapshot.")
	descSnapTime  = desc("raft_last_snapshot_timestamp_seconds", "When the last snapshot was finished; 0 means never.")
	descSnapBad   = desc("raft_snapshot_unloadable", "1 if this node's latest snapshot failed validation and was discarded; the log grows until one succeeds.")
	descBackup    = desc("backup_last_success_timestamp_seconds", "When the newest scheduled backup began; 0 means that there is none. Only with --backup-to.")
	descBackupBad = desc("backup_failures_total", "Tries of a scheduled backup that have failed on this node since the start.")
	descDiverged  = desc("raft_diverged", "1 if an audit found that this node's state differs, until the node is rebuilt.")
	descAuditTime = desc("raft_last_audit_timestamp_seconds", "When the last audit that this node knows of ended; 0 means never.")
	descAuditBad  = desc("raft_audit_differing_nodes", "Nodes that differed in the last audit, or whose state it could not decide on.")
	descSlowIndex = desc("raft_slow_entry_index", "Log index of the entry that has been running for more than a second; 0 if there is none.")
	descSlowTime  = desc("raft_slow_entry_seconds", "How long that entry has been running; 0 if there is none.")
	descSlowCount = desc("raft_slow_entries_total", "Log entries that ran for more than a second, since the start.")
	descPeerUp    = desc("raft_node_reachable", "1 if a member answered this node just now.", "id")
	descPeerFault = desc("raft_node_problem", "1 if a member runs, but others cannot connect to it or its binary is too old.", "id")
	descPeerLag   = desc("raft_node_lag", "Log entries that a member is behind; only for members that answer.", "id")
)

// Describe implements prometheus.Collector. It describes nothing, so that metrics need no second
// list: the registry checks them whenever they are collected.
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
