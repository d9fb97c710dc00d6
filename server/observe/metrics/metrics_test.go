package metrics

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

func source() Source {
	return Source{
		LastSnapshot: func() int64 { return 1700000000 },

		Local: func() api.Local {
			l := api.Local{Snapshots: api.Snapshots{Unloadable: true, Failures: 2}, Disk: api.DiskSpace{Free: 5, Total: 9}}
			h := api.Histogram{Count: 4, Sum: time.Minute}
			h.Buckets[0], h.Buckets[2] = 1, 2
			l.Timings.Peers = []api.PeerTimings{{ID: "n2", Ack: api.Timing{Histogram: h}}}
			return l
		},
		Backups: func() (last, failures int64) { return 1700000000, 3 }, BackupEvery: time.Hour,
		Version: "v1", Commit: "abc",
		Status: func(ctx context.Context) api.Status {
			return api.Status{
				NodeID: "n1", ClusterID: "c", Role: api.Follower, Term: 4, Leader: system.Member{ID: "n2"},
				Audit:          api.AuditReport{Time: 1600000000, Nodes: []api.NodeDigest{{ID: "n1", Verdict: api.AuditDiffers}, {ID: "n2", Verdict: api.AuditOK}}},
				ClusterVersion: 3, CommitIndex: 11, AppliedIndex: 10, LastLogIndex: 12, SnapshotIndex: 6,
				Nodes: []api.MemberStatus{
					{Member: system.Member{ID: "n2"}, Reachable: true, Lag: 3},
					{Member: system.Member{ID: "n3"}, Lag: 99},
					{Member: system.Member{ID: "n4", Learner: true}, RecoveryPoint: api.RecoveryPoint{Known: true, Age: 1500 * time.Millisecond}},
					{Member: system.Member{ID: "n5", Learner: true}},
				},
			}
		},
	}
}

func scrape(t *testing.T, r *Registry) string {
	t.Helper()
	w := httptest.NewRecorder()
	r.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if w.Code != 200 {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

func TestMetrics(t *testing.T) {
	r := New()
	r.Watch(source())
	r.Write(3, 100*time.Microsecond)
	r.Write(2, time.Minute)
	r.Batch(3)
	got := scrape(t, r)
	for _, want := range []string{
		`raftkv_write_seconds_bucket{le="0.0001"} 3`,
		`raftkv_write_seconds_bucket{le="+Inf"} 5`,
		`raftkv_write_seconds_sum 120.0003`,
		`raftkv_write_seconds_count 5`,
		`raftkv_batch_proposals_bucket{le="2"} 0`,
		`raftkv_batch_proposals_bucket{le="4"} 1`,
		`raftkv_info{cluster_id="c",commit="abc",node_id="n1",version="v1"} 1`,
		`raftkv_raft_role{role="follower"} 1`,
		`raftkv_raft_role{role="leader"} 0`,
		`raftkv_raft_term 4`,
		`raftkv_raft_has_leader 1`,
		`raftkv_raft_commit_index 11`,
		`raftkv_raft_applied_index 10`,
		`raftkv_raft_last_log_index 12`,
		`raftkv_raft_snapshot_index 6`,
		`raftkv_raft_cluster_version 3`,
		`raftkv_raft_last_snapshot_timestamp_seconds 1.7e+09`,
		`raftkv_raft_snapshot_unloadable 1`,
		`raftkv_raft_diverged 0`,
		`raftkv_raft_last_audit_timestamp_seconds 1.6e+09`,
		`raftkv_raft_audit_differing_nodes 1`,
		`raftkv_raft_node_reachable{id="n3"} 0`,
		`raftkv_raft_node_lag{id="n2"} 3`,
		`raftkv_raft_recovery_point_seconds{id="n4"} 1.5`,
		`raftkv_raft_recovery_point_seconds{id="n5"} +Inf`,
		`raftkv_raft_snapshot_failures_total 2`,
		`raftkv_disk_free_bytes 5`,
		`raftkv_raft_node_ack_seconds_bucket{id="n2",le="5e-05"} 1`,
		`raftkv_raft_node_ack_seconds_bucket{id="n2",le="10"} 3`,
		`raftkv_raft_node_ack_seconds_bucket{id="n2",le="+Inf"} 4`,
		`raftkv_raft_node_ack_seconds_sum{id="n2"} 60`,
		`raftkv_backup_interval_seconds 3600`,
		`raftkv_backup_age_seconds `,
		`raftkv_build_info{commit="abc",goversion="go`,
		`# TYPE raftkv_backup_failures_total counter`,
		`go_goroutines `,
		`process_resident_memory_bytes `,
	} {
		if !strings.Contains(got, "\n"+want) {
			t.Errorf("no line %q", want)
		}
	}
	if strings.Contains(got, `raftkv_raft_node_lag{id="n3"}`) {
		t.Error("there is a lag for a node that does not answer")
	}
}

// Registries are independent, so two nodes can run in one process.
func TestTwoRegistries(t *testing.T) {
	a, b := New(), New()
	a.Watch(source())
	b.Watch(source())
	a.Batch(1)
	if !strings.Contains(scrape(t, b), "raftkv_batch_proposals_count 0") {
		t.Error("a batch of one node shows on the other")
	}
}
