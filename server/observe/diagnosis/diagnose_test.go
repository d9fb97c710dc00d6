package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// healthy returns a cluster of n voters, named n1, n2 and so on. n1 leads.
func healthy(n int) Cluster {
	c := Cluster{Time: now, Reporter: "n1"}
	for i := range n {
		node := &Node{Version: "1.0", Role: "follower", Term: 2, LastIndex: 50_000, Links: map[string]Link{}, Memory: Memory{Policy: "noeviction"}}
		c.Members = append(c.Members, Member{ID: fmt.Sprint("n", i+1), Voter: true, Up: true, Node: node})
	}
	c.Members[0].Node.Role = "leader"
	return c
}

func (c *Cluster) node(i int) *Node { return c.Members[i-1].Node }

func (c *Cluster) stop(i int) {
	c.Members[i-1].Up, c.Members[i-1].Node, c.Members[i-1].Error = false, nil, "connection refused"
	for j, m := range c.Members {
		if m.Up {
			c.cut(j+1, i)
		}
	}
}

func (c *Cluster) cut(from, to int) {
	c.node(from).Links[fmt.Sprint("n", to)] = Link{Error: "no response"}
}

// learner makes node i a permanent learner with the given recovery point.
func (c *Cluster) learner(i int, point *float64) {
	m := &c.Members[i-1]
	m.Voter, m.Learner, m.RecoveryPoint = false, true, point
	for _, each := range c.Members {
		each.Node.KnownVersion, c.Version = feature.Regions, feature.Regions
	}
}

func (c *Cluster) slowDisk(i int) { c.node(i).Disk = Disk{Syncs: 100, SyncP50: 61} }

func (c *Cluster) fill(nodes ...int) {
	for _, i := range nodes {
		c.node(i).Disk.Low = true
	}
}

func TestDiagnose(t *testing.T) {
	for _, tt := range []struct {
		name      string
		voters    int
		change    func(c *Cluster)
		verdict   Verdict
		tolerates int
		codes     []Code
		says      string
	}{
		{"three", 3, func(*Cluster) {}, Healthy, 1, nil, "healthy: the cluster tolerates 1 more failure"},
		{"five", 5, func(*Cluster) {}, Healthy, 2, nil, "2 more failures"},
		{"seventeen", 17, func(*Cluster) {}, Healthy, 8, nil, ""},
		{"one", 1, func(*Cluster) {}, Healthy, 0, []Code{FewVoters}, ""},
		{"learner", 4, func(c *Cluster) { c.Members[3].Voter = false; c.stop(4) }, Degraded, 1, []Code{NodeDown}, ""},
		{"current learner", 4, func(c *Cluster) { c.learner(4, new(0.3)) }, Healthy, 1, nil, ""},
		{"learner behind", 4, func(c *Cluster) { c.learner(4, new(42.0)) }, Degraded, 1, []Code{RecoveryPoint}, "n4 may lack the writes of the last 42s"},
		{"learner cut off", 4, func(c *Cluster) { c.learner(4, new(42.0)); c.stop(4) }, Degraded, 1, []Code{NodeDown, RecoveryPoint}, "42s"},
		{"new learner", 4, func(c *Cluster) { c.learner(4, nil) }, Degraded, 1, []Code{RecoveryPoint}, "no known recovery point"},
		{"learner without reports", 4, func(c *Cluster) { c.learner(4, nil); c.Members[3].Node = nil }, Healthy, 1, []Code{MixedVersion}, ""},
		{"small learner", 4, func(c *Cluster) {
			c.learner(4, new(0.3))
			c.node(4).Memory = Memory{Data: 80, Limit: 100, Room: 1}
		}, Degraded, 1, []Code{LearnerMemory}, "writes do not stop for it"},
		{"learner as large as a voter", 4, func(c *Cluster) {
			c.learner(4, new(0.3))
			c.node(2).Memory, c.node(4).Memory = Memory{Data: 80, Limit: 100, Room: 1}, Memory{Data: 80, Limit: 100, Room: 1}
		}, Healthy, 1, []Code{MemoryFull}, ""},
		{"equal voter down", 3, func(c *Cluster) {
			c.stop(3)
			c.node(1).Memory.Data, c.node(1).DownVoters = 10, []api.DownVoter{{ID: "n3", Capacity: 100, CountsFor: 60}}
		}, Degraded, 0, []Code{NodeDown}, ""},
		{"small voter down", 3, func(c *Cluster) {
			c.stop(3)
			c.node(1).Memory.Data, c.node(1).DownVoters = 10, []api.DownVoter{{ID: "n3", Capacity: 100, Smaller: true, CountsFor: 60}}
		}, Degraded, 0, []Code{NodeDown, VoterMemory}, "stops limiting writes in"},
		{"full voter down", 3, func(c *Cluster) {
			c.stop(3)
			c.node(1).Memory.Data, c.node(1).DownVoters = 101, []api.DownVoter{{ID: "n3", Capacity: 100, CountsFor: 60}}
		}, Degraded, 0, []Code{NodeDown, VoterMemory, MemoryFull}, "what n3 can load"},
		{"voter down for long", 3, func(c *Cluster) {
			c.stop(3)
			c.node(1).Memory.Data, c.node(1).DownVoters = 101, []api.DownVoter{{ID: "n3", Capacity: 100}}
		}, Degraded, 0, []Code{NodeDown, VoterMemory}, "no longer limits"},
		{"dead node", 3, func(c *Cluster) { c.stop(3) }, Degraded, 0, []Code{NodeDown}, "n3 is down"},
		{"no quorum", 3, func(c *Cluster) { c.stop(2); c.stop(3) }, Unavailable, 0, []Code{NoQuorum, NodeDown, NodeDown}, "Bring back n2 and n3"},
		{"election", 3, func(c *Cluster) { c.node(1).Role = "candidate" }, Unavailable, 0, []Code{NoLeader}, ""},
		{"one-way partition", 3, func(c *Cluster) { c.cut(3, 2) }, Degraded, 0, []Code{Partition}, "n3 cannot reach n2, but n2 reaches n3"},
		{"one-way partition from the leader", 3, func(c *Cluster) { c.cut(1, 3) }, Degraded, 0, []Code{Partition}, "n1 cannot reach n3"},
		{"partition", 3, func(c *Cluster) { c.cut(3, 2); c.cut(2, 3) }, Degraded, 0, []Code{Partition}, "cannot reach each other"},
		{"slow follower", 3, func(c *Cluster) { c.slowDisk(2) }, Degraded, 1, []Code{DiskSlow}, "Writes do not wait"},
		{"slow followers", 3, func(c *Cluster) { c.slowDisk(2); c.slowDisk(3) }, Degraded, 1, []Code{DiskSlow}, "n2 (61 ms) and n3 (61 ms)"},
		{"slow leader", 3, func(c *Cluster) { c.slowDisk(1) }, Degraded, 1, []Code{DiskSlow}, "members transfer"},
		{"one slow sync", 3, func(c *Cluster) { c.node(1).Disk = Disk{Syncs: 1, SyncP50: 90} }, Healthy, 1, nil, ""},
		{"slow start", 3, func(c *Cluster) { c.node(1).Disk = Disk{Syncs: 4, SyncP50: 34} }, Healthy, 1, nil, ""},
		{"few very slow syncs", 3, func(c *Cluster) { c.node(1).Disk = Disk{Syncs: 4, SyncP50: 60} }, Degraded, 1, []Code{DiskSlow}, ""},
		{"leader cannot reach a follower", 3, func(c *Cluster) { c.cut(1, 3) }, Degraded, 0, []Code{Partition}, "n3 receives no writes"},
		{"cut off", 3, func(c *Cluster) {
			c.stop(2)
			c.stop(3)
			c.node(1).Role = "follower"
		}, Unavailable, 0, []Code{NoQuorum, NodeDown, NodeDown}, "n2 is down or cut off from n1 (connection refused).\n  Next: Start it, or read its log if it is running: it may be loading or cut off.\n"},
		{"failed install that a new leader has not seen", 3, func(c *Cluster) { c.node(3).InstallFailed = true }, Degraded, 0, []Code{Lagging}, "n3 has failed to install the leader's snapshot"},
		{"failed install that the leader has seen", 3, func(c *Cluster) { c.node(3).InstallFailed, c.node(1).StuckVoters = true, []string{"n3"} }, Degraded, 0, []Code{Lagging}, "n3 has failed to install"},
		{"entries miss a voter", 3, func(c *Cluster) { c.node(1).StuckVoters = []string{"n3"} }, Degraded, 0, []Code{Lagging}, "n3 responds, but stores none of the leader's entries.\n  Next: Read its log, which says if it cannot install a snapshot."},
		{"entries do not commit", 3, func(c *Cluster) { c.node(1).CommitsStalled = true }, Unavailable, 0, []Code{NoQuorum}, "n1 leads, but"},
		{"hung read", 3, func(c *Cluster) { c.node(2).Disk.HungColdIO = 5 }, Degraded, 1, []Code{DiskHung}, ""},
		{"hung disk", 3, func(c *Cluster) { c.node(2).Disk.Hung = true }, Degraded, 0, []Code{DiskHung}, ""},
		{"full disk", 3, func(c *Cluster) { c.node(2).Disk = Disk{Free: 1 << 20, Total: 1 << 30, Low: true} }, Degraded, 0, []Code{DiskFull}, "1.0 MiB of 1.0 GiB"},
		{"one of five full", 5, func(c *Cluster) { c.fill(2) }, Degraded, 1, []Code{DiskFull}, ""},
		{"one of seventeen full", 17, func(c *Cluster) { c.fill(2) }, Degraded, 7, []Code{DiskFull}, ""},
		{"all full", 3, func(c *Cluster) { c.fill(1, 2, 3) }, Unavailable, 0, []Code{DiskFull, DiskFull, DiskFull, DiskFull}, "No quorum has disk space"},
		{"followers full", 3, func(c *Cluster) { c.fill(2, 3); c.node(1).Disk.RejectsWrites = true }, Unavailable, 0, []Code{DiskFull, DiskFull, DiskFull}, "on n2 and n3"},
		{"writing to a reserve", 3, func(c *Cluster) { c.fill(2); c.stop(3) }, Degraded, 0, []Code{DiskFull, NodeDown}, ""},
		{"reserve used up", 3, func(c *Cluster) { c.fill(2); c.stop(3); c.node(2).Disk.Exhausted = true }, Unavailable, 0, []Code{DiskFull, DiskFull, NodeDown}, ""},
		{"space only behind a partition", 3, func(c *Cluster) { c.fill(2); c.cut(1, 3); c.node(2).Disk.Exhausted = true }, Unavailable, 0, []Code{DiskFull, Partition, DiskFull}, ""},
		{"follower cannot reach the leader", 3, func(c *Cluster) { c.cut(3, 1) }, Degraded, 1, []Code{Partition}, ""},
		{"blocked port", 3, func(c *Cluster) {
			c.stop(3)
			c.Members[2].Up, c.node(1).Links["n3"] = true, Link{Error: "timed out", Inbound: true}
		}, Degraded, 0, []Code{Partition, Partition}, "n1 cannot reach n3, but n3 reaches n1"},
		{"late report", 3, func(c *Cluster) { c.Members[2].Node, c.Members[2].Error = nil, "timed out" }, Healthy, 0, []Code{Lagging}, "sent no report"},
		{"suspended voters", 5, func(c *Cluster) {
			c.Members[3].Voter, c.Members[3].Suspended, c.Members[4].Voter, c.Members[4].Suspended = false, true, false, true
		}, Degraded, 0, []Code{Lagging, Lagging}, "may not vote"},
		{"stuck follower", 5, func(c *Cluster) { c.node(2).SlowEntry = 12 }, Degraded, 0, []Code{SlowEntry}, ""},
		{"nothing to evict", 3, func(c *Cluster) { c.node(1).Memory = Memory{Data: 101, Max: 100, Policy: "volatile-lru"} }, Degraded, 0, []Code{MemoryFull}, "rejects writes"},
		{"stuck leader", 3, func(c *Cluster) { c.node(1).SlowEntry = 12 }, Unavailable, 0, []Code{SlowEntry}, "for 12s"},
		{"lag", 3, func(c *Cluster) { c.node(2).LastIndex = 1 }, Degraded, 0, []Code{Lagging}, "49999 log entries"},
		{"diverged", 3, func(c *Cluster) { c.node(2).Role = "diverged" }, Degraded, 0, []Code{Diverged}, "RAFT.REBUILD n2"},
		{"another history", 3, func(c *Cluster) {
			c.node(2).Role, c.Members[1].Suspended, c.Members[1].ForkIndex = "diverged", true, 20
		}, Degraded, 0, []Code{Diverged}, "n2 holds another history than the leader from log index 20"},
		{"out of memory", 3, func(c *Cluster) {
			c.node(1).Memory.Data, c.node(1).Memory.Max, c.node(2).Load.OOM = 99, 100, 1
		}, Degraded, 0, []Code{MemoryFull}, "rejected with OOM"},
		{"short of memory", 3, func(c *Cluster) {
			c.node(1).Memory, c.node(3).Memory = Memory{Data: 80, Limit: 900, Room: 700}, Memory{Data: 80, Limit: 100, Room: -1}
		}, Degraded, 0, []Code{MemoryFull}, "n3 is near its memory limit"},
		{"nearly short of memory", 3, func(c *Cluster) {
			c.node(2).Memory = Memory{Data: 78, Limit: 100, Room: 2}
		}, Healthy, 1, []Code{MemoryFull}, "will soon be rejected"},
		{"full of client buffers", 3, func(c *Cluster) {
			c.node(2).Memory = Memory{Data: 10, Limit: 100, Room: -1, Usage: api.MemoryUsage{Data: 10, Clients: 80, Other: 3}}
		}, Degraded, 0, []Code{MemoryFull}, "with 80 B of client buffers, 10 B of data: writes are rejected"},
		{"cache at a follower's memory limit", 3, func(c *Cluster) {
			c.node(1).Memory, c.node(1).Load.Evictions = Memory{Data: 50, Max: 70, Policy: "allkeys-lru", Limit: 900, Room: 700, CacheSize: 700}, 5
			c.node(2).Memory = Memory{Data: 50, Limit: 100, Room: -1, CacheSize: 50, Usage: api.MemoryUsage{Data: 50, Overhead: 35}}
		}, Healthy, 1, []Code{MemoryFull}, "35 B of data overhead: allkeys-lru is evicting 5 keys"},
		{"learner short of memory", 4, func(c *Cluster) {
			c.Members[3].Voter, c.node(4).Memory = false, Memory{Data: 80, Limit: 100, Room: -1}
		}, Healthy, 1, nil, ""},
		{"cache", 3, func(c *Cluster) {
			c.node(1).Memory, c.node(1).Load.Evictions = Memory{Data: 101, Max: 100, Policy: "allkeys-lru"}, 5
		}, Healthy, 1, []Code{MemoryFull}, "evicting 5 keys"},
		{"clients", 3, func(c *Cluster) { c.node(1).Clients = Clients{Connected: 95, Max: 100} }, Degraded, 1, []Code{MaxClients}, ""},
		{"hot key", 3, func(c *Cluster) { c.HotKey = &HotKey{`"k"`, 9000, 0.6} }, Healthy, 1, []Code{Hot}, `Key: "k"`},
		{"only key", 3, func(c *Cluster) { c.HotKey = &HotKey{`"k"`, 20, 1} }, Healthy, 1, nil, ""},
		{"certificate in weeks", 3, func(c *Cluster) { c.node(2).Certificate = now.AddDate(0, 0, 20) }, Healthy, 1, []Code{Certificate}, ""},
		{"certificate in days", 3, func(c *Cluster) { c.node(2).Certificate = now.AddDate(0, 0, 3) }, Degraded, 1, []Code{Certificate}, "expires in 3 days"},
		{"certificate in 47 hours", 3, func(c *Cluster) { c.node(2).Certificate = now.Add(47 * time.Hour) }, Degraded, 1, []Code{Certificate}, "expires in 2 days"},
		{"expired certificate", 3, func(c *Cluster) { c.node(2).Certificate = now.Add(-5 * time.Hour) }, Degraded, 0, []Code{Certificate}, "expired 5 hours ago"},
		{"backup by one node", 3, func(c *Cluster) {
			c.node(1).Backup, c.node(2).Backup = &Backup{Every: 60, Last: now.Add(-time.Hour)}, &Backup{Every: 60, Last: now}
		}, Healthy, 1, nil, ""},
		{"failed refresh of S3 credentials", 3, func(c *Cluster) {
			c.node(1).Backup = &Backup{Every: 60, Last: now, CredentialsError: "cannot get S3 credentials"}
		}, Degraded, 1, []Code{Backups}, "cannot get S3 credentials"},
		{"old backup", 3, func(c *Cluster) { c.node(1).Backup = &Backup{Every: 60, Last: now.Add(-time.Hour)} }, Degraded, 1, []Code{Backups}, "1h0m0s old"},
		{"archive", 3, func(c *Cluster) { c.node(1).Archive = &Archive{Error: "denied"} }, Degraded, 1, []Code{Archiving}, "denied"},
		{"ready index", 3, func(c *Cluster) { c.node(2).Search = &Search{Indexes: 1} }, Healthy, 1, nil, ""},
		{"index build", 3, func(c *Cluster) {
			c.node(2).Search = &Search{Indexes: 2, Building: 1, Progress: 0.4}
		}, Healthy, 1, []Code{SearchIndex}, "n2 is building 1 of 2 search indexes (40% done)"},
		{"failed index", 3, func(c *Cluster) {
			c.node(2).Search = &Search{Indexes: 2, Building: 1, Failed: 1, Failure: "no room"}
		}, Degraded, 1, []Code{SearchIndex}, "n2 cannot serve 1 of 2 search indexes: no room"},
		{"snapshots", 3, func(c *Cluster) { c.node(3).SnapshotFailing = true }, Degraded, 1, []Code{Snapshots}, ""},
		{"import", 3, func(c *Cluster) { c.node(1).ImportOpen = true }, Degraded, 0, []Code{ImportOpen}, "the cluster rejects writes"},
		{"older leader", 3, func(c *Cluster) { c.Members[0].Node, c.Members[0].Role = nil, "leader" }, Healthy, 1, []Code{MixedVersion}, "older release"},
		{"removed", 1, func(c *Cluster) { c.node(1).Role, c.Members[0].Voter = "removed", false }, Unavailable, 0, []Code{NodeRemoved}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := healthy(tt.voters)
			tt.change(&c)
			r := Diagnose(c)
			var codes []Code
			for _, f := range r.Findings {
				if codes = append(codes, f.Code); f.Next == "" || !slices.Contains(Codes, f.Code) {
					t.Errorf("finding %+v has no next step, or is not in Codes", f)
				}
			}
			if r.Verdict != tt.verdict || r.Tolerates != tt.tolerates || !slices.Equal(codes, tt.codes) || !strings.Contains(r.String(), tt.says) {
				t.Errorf("got %s\nwant %s, tolerating %d, with %v and %q", &r, tt.verdict, tt.tolerates, tt.codes, tt.says)
			}
		})
	}
}

func TestDeposedLeaderIsNotTheLeader(t *testing.T) {
	c := healthy(3)
	c.node(3).Role, c.node(3).Term = "leader", 3
	if r := Diagnose(c); r.Leader != "n3" || r.Term != 3 || r.Members[0].Role != "follower" {
		t.Errorf("got leader %s in term %d, and n1 as %s", r.Leader, r.Term, r.Members[0].Role)
	}
}

func TestRedactedOmitsKeys(t *testing.T) {
	c := healthy(3)
	c.HotKey = &HotKey{`"secret"`, 9000, 0.6}
	r := Diagnose(c)
	if got := fmt.Sprint(r.Redacted()); strings.Contains(got, "secret") || r.Findings[0].Key == "" {
		t.Errorf("redacted: %s; original: %v", got, r.Findings)
	}
}

func TestOverrideIsReportedOnceForAllNodes(t *testing.T) {
	o := Override{Name: "maxmemory", Source: "command line", Configured: "2", InForce: "1"}
	r := Report{Cluster: Cluster{Members: []Member{
		{ID: "a", Node: &Node{Overrides: []Override{o}}}, {ID: "b"}, {ID: "c", Node: &Node{Overrides: []Override{o}}},
	}}}
	r.checkSettings()
	if f := r.Findings; len(f) != 1 || f[0].Severity != Notice || strings.Join(f[0].Nodes, " ") != "a c" || !strings.Contains(f[0].Next, "CONFIG SET maxmemory 2 ") {
		t.Errorf("got %+v", f)
	}
}

func TestDifferingSettingsNameTheUnstored(t *testing.T) {
	list := []Setting{{Name: "maxmemory", Configured: "1", DiffersOn: []string{"b"}}, {Name: "move-rate", Stored: true, DiffersOn: []string{"b"}}}
	r := Report{Cluster: Cluster{Members: []Member{{ID: "a", Voter: true, Node: &Node{Settings: list}}, {ID: "b", Voter: true}}}}
	r.checkEdits()
	if f := r.Findings; len(f) != 1 || !strings.Contains(f[0].Cause, "no value for maxmemory, so") {
		t.Errorf("got %+v", f)
	}
}
