// Package metrics exposes a node's Prometheus metrics. It depends on neither the server nor the Raft
// implementation.
//
// To add a metric, declare it in a package-level variable and report it from a function that is
// passed to Registry.Register:
//
//	var descJobs = metrics.NewCounter("jobs_total", "Jobs finished.", "result")
//
//	registry.Register(func(out metrics.Scrape) { out.Int(descJobs, done.Load(), "ok") })
package metrics

import (
	"context"
	"net/http"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/raftkv/raftkv/cluster/api"
)

// Source supplies a node's Raft and backup state at scrape time. Every function except Backups is
// required, and all must be safe for concurrent use.
type Source struct {
	// Status returns the data of RAFT.STATUS. Nodes that do not respond before ctx is done count as
	// unreachable.
	Status func(ctx context.Context) api.Status
	// Local returns the node's own statistics.
	Local func() api.Local
	// LastSnapshot returns the Unix time of the last completed snapshot, or 0.
	LastSnapshot func() int64
	// Backups returns the status of scheduled backups; see backup.Status. It is nil if there is no
	// schedule.
	Backups func() (last, failures int64)
	// BackupEvery is the interval between scheduled backups.
	BackupEvery time.Duration
	// Version and Commit identify the binary.
	Version, Commit string
}

// Registry holds a node's metrics.
type Registry struct {
	registry *prometheus.Registry
	writes   *batchedHistogram
	batches  prometheus.Histogram
	groups   *Groups // nil until WatchGroups
}

// scrapeTimeout bounds how long a scrape waits for other nodes.
const scrapeTimeout = 500 * time.Millisecond

// New returns a Registry with the process and Go runtime collectors registered.
func New() *Registry {
	r := &Registry{
		registry: prometheus.NewRegistry(),
		writes:   newBatchedHistogram(descWrites, prometheus.ExponentialBucketsRange(100e-6, 10, 21)),
		batches: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: descBatches.Name, Help: descBatches.Help,
			Buckets: prometheus.ExponentialBuckets(1, 2, 13),
		}),
	}
	r.register(collector(r.writes.collect), r.batches, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// Register adds a function that reports metrics on every scrape. It may be called concurrently, and
// must not report a series that another function reports.
func (r *Registry) Register(collect func(Scrape)) { r.register(collector(collect)) }

// register adds collectors. A cluster can become sharded at any time, so each scrape decides whether their
// series get groupLabel.
func (r *Registry) register(list ...prometheus.Collector) {
	for _, c := range list {
		r.registry.MustRegister(collector(func(s Scrape) {
			if name := r.groups.name(); name != "" {
				prometheus.WrapCollectorWith(prometheus.Labels{groupLabel: name}, c).Collect(s.out)
			} else {
				c.Collect(s.out)
			}
		}))
	}
}

// Watch registers the metrics read from src. It must be called at most once.
func (r *Registry) Watch(src Source) { r.Register(src.collect) }

// Write records the latency of n writes that completed together.
func (r *Registry) Write(n int, took time.Duration) { r.writes.observe(n, took.Seconds()) }

// Batch records the number of proposals in a log entry.
func (r *Registry) Batch(proposals int) { r.batches.Observe(float64(proposals)) }

// Handler returns the handler for GET /metrics.
func (r *Registry) Handler() http.Handler {
	return promhttp.HandlerFor(r.registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: 4,
		Timeout:             10 * time.Second,
	})
}

var (
	descWrites      = NewHistogram("write_seconds", "Time until a write was durable on a quorum; a pipelined write counts the whole pipeline's time.")
	descBatches     = NewHistogram("batch_proposals", "Size of the batches that this node writes to the Raft log as the leader. The commands that one connection sends together count as one.")
	descBuild       = NewGauge("build_info", "The binary that this node runs; always 1.", "version", "commit", "goversion")
	descInfo        = NewGauge("info", "Identity of this node; always 1.", "node_id", "cluster_id", "version", "commit")
	descRole        = NewGauge("raft_role", "1 for this node's current role, 0 for the other roles.", "role")
	descVersion     = NewGauge("raft_cluster_version", "Cluster version, which decides how commands behave; raftkv upgrade raises it.")
	descTerm        = NewGauge("raft_term", "Current Raft term.")
	descHasLeader   = NewGauge("raft_has_leader", "1 if this node knows a leader.")
	descCommit      = NewGauge("raft_commit_index", "Last log index known to be committed.")
	descApplied     = NewGauge("raft_applied_index", "Last log index applied here.")
	descLast        = NewGauge("raft_last_log_index", "Last index of this node's log.")
	descSnapIndex   = NewGauge("raft_snapshot_index", "Log index of the last snapshot.")
	descSnapTime    = NewGauge("raft_last_snapshot_timestamp_seconds", "Completion time of the last snapshot; 0 if there is none.")
	descBackup      = NewGauge("backup_last_success_timestamp_seconds", "Start time of the latest successful scheduled backup; 0 if there is none. Requires --backup-to.")
	descBackupAge   = NewGauge("backup_age_seconds", "Time since the start of the latest successful scheduled backup; absent if there is none.")
	descBackupEvery = NewGauge("backup_interval_seconds", "The --backup-every setting.")
	descBackupBad   = NewCounter("backup_failures_total", "Failed scheduled backup attempts on this node.")
	descDiverged    = NewGauge("raft_diverged", "1 if this node's state or history differs from the cluster's, until the node is repaired.")
	descAuditTime   = NewGauge("raft_last_audit_timestamp_seconds", "Completion time of the last audit known to this node; 0 if there is none.")
	descAuditBad    = NewGauge("raft_audit_differing_nodes", "Nodes whose data differed from the others' in the last audit, or for which the audit could not decide.")
	descSlowIndex   = NewGauge("raft_slow_entry_index", "Log index of the entry that has been running for more than a second; 0 if there is none.")
	descSlowTime    = NewGauge("raft_slow_entry_seconds", "How long the current slow log entry has been running; 0 if there is none.")
	descSlowCount   = NewCounter("raft_slow_entries_total", "Log entries that ran for more than a second, since the start.")
	descPeerUp      = NewGauge("raft_node_reachable", "1 if the member responded during this scrape.", "id")
	descPeerFault   = NewGauge("raft_node_problem", "1 if the member is running but peers cannot connect to it, its binary is too old, or it holds another history.", "id")
	descRecovery    = NewGauge("raft_recovery_point_seconds", "How many seconds of writes a learner may lack: it has every older write on its disk. +Inf if unknown. Reported for each learner, even if it is unreachable.", "id")
	descPeerLag     = NewGauge("raft_node_lag", "Log entries by which the member lags; reported only for reachable members.", "id")
)

func (src *Source) collect(out Scrape) {
	out.Int(descBuild, 1, src.Version, src.Commit, runtime.Version())
	out.Int(descSnapTime, src.LastSnapshot())
	local := src.Local()
	collectLocal(out, &local)
	if src.Backups != nil {
		last, failures := src.Backups()
		out.Int(descBackup, last)
		out.Int(descBackupBad, failures)
		out.Float(descBackupEvery, src.BackupEvery.Seconds())
		if last != 0 {
			out.Int(descBackupAge, max(0, time.Now().Unix()-last))
		}
	}
	src.collectRaft(out)
}

func (src *Source) collectRaft(out Scrape) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	st := src.Status(ctx)
	out.Float(descInfo, 1, st.NodeID, st.ClusterID, src.Version, src.Commit)
	for _, role := range []api.Role{api.Leader, api.Follower, api.Candidate, api.Learner, api.Removed, api.Retired, api.Diverged} {
		out.Bool(descRole, st.Role == role, string(role))
	}
	out.Float(descVersion, float64(st.ClusterVersion))
	out.Float(descTerm, float64(st.Term))
	out.Bool(descHasLeader, st.Leader.ID != "")
	out.Float(descCommit, float64(st.CommitIndex))
	out.Float(descApplied, float64(st.AppliedIndex))
	out.Float(descLast, float64(st.LastLogIndex))
	out.Float(descSnapIndex, float64(st.SnapshotIndex))
	out.Float(descSlowIndex, float64(st.Slow.Index))
	out.Float(descSlowTime, st.Slow.Running.Seconds())
	out.Int(descSlowCount, st.Slow.Total)
	out.Bool(descDiverged, st.Role == api.Diverged)
	out.Float(descAuditTime, float64(st.Audit.Time))
	out.Float(descAuditBad, float64(differing(st.Audit)))
	for _, n := range st.Nodes {
		out.Bool(descPeerUp, n.Reachable, n.ID)
		out.Bool(descPeerFault, n.Problem != "", n.ID)
		if n.IsLearner() {
			out.Float(descRecovery, n.RecoveryPoint.Seconds(), n.ID)
		}
		if n.Reachable {
			out.Float(descPeerLag, float64(n.Lag), n.ID)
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
