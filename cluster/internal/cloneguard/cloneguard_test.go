package cloneguard

import (
	"context"
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Any two claim quorums intersect, so two processes cannot both get one. Each also intersects every
// majority that included the node.
func TestClaimQuorum(t *testing.T) {
	for voters := 2; voters < 12; voters++ {
		w, quorum := claimQuorum(voters), voters/2+1
		if 2*w <= voters-1 {
			t.Errorf("%d voters: two sets of %d can be disjoint", voters, w)
		}
		if w+quorum-1 <= voters-1 {
			t.Errorf("%d voters: %d can miss a majority's others", voters, w)
		}
		if w > voters-1 {
			t.Errorf("%d voters: there are no %d others", voters, w)
		}
	}
}

// voters is a Node that leads a cluster with the listed voters.
type voters []string

func (v voters) Identity() datadir.Identity {
	return datadir.Identity{UUID: "u", State: datadir.Joiner, Cluster: "c"}
}
func (v voters) CommitIndex() uint64                 { return 0 }
func (v voters) Raft() *raft.Raft                    { return nil }
func (v voters) LastEntry() (term, index uint64)     { return 3, 30 }
func (v voters) HadLog() bool                        { return true }
func (v voters) Member(string) (system.Member, bool) { return system.Member{}, false }
func (v voters) Serves() bool                        { return true }
func (v voters) Committed(context.Context) uint64    { return 30 }
func (v voters) Servers() (all []raft.Server) {
	for _, id := range v {
		all = append(all, raft.Server{ID: raft.ServerID(id)})
	}
	return all
}

type silent struct{}

func (silent) C() <-chan struct{} { return nil }
func (silent) Broadcast()         {}

// newTestGuard returns the Guard of n1, which is the leader and knows an instance of n3.
func newTestGuard(t *testing.T, ids ...string) (*Guard, datadir.Start) {
	t.Helper()
	dir, err := datadir.Open(t.TempDir(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	m := fsm.New()
	m.Apply(fsm.Position{Index: 1, Term: 1}, &entry.Batch{Version: feature.First, Now: 1, Proposals: []entry.Proposal{
		{System: true, Commands: []entry.Command{system.ClusterInit("c"), system.ClusterVersion(feature.CloneGuard)}},
	}}, nil)
	log := slog.New(slog.DiscardHandler)
	c := New(Config{
		Node: voters(ids), NodeID: "n1", Dir: dir, Book: datadir.OpenAddressBook(dir, log), Machine: m, Log: log,
		Ctx: t.Context(), Changed: silent{}, Fail: func(err error) { t.Error(err) }, Behind: func(bool) {},
	})
	trans, err := transport.New(transport.Config{
		Addr: "127.0.0.1:0", Self: transport.Identity{ID: "n1", Cluster: "c"}, Resolve: c.Book.Address,
	})
	if err != nil {
		t.Fatal(err)
	}
	c.Attach(trans)
	t.Cleanup(func() {
		trans.Close()
		c.Close()
		c.Book.Close()
		dir.Close()
	})
	known := claim{Process: Process{Instance: 7, Dir: "d"}, Starts: 2, Instances: []uint64{6, 7}, Term: 3, Last: 30, Commit: 20, Persist: true}
	if v := c.arbiter.judge(t.Context(), "n3", known); !v.Persisted {
		t.Fatalf("the first claim: %+v", v)
	}
	return c, c.Known()["n3"]
}

// An instance is current once it is persisted. A later process is reported as behind if its log is
// shorter or its directory does not know that instance, unless the number of voters is even.
func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name   string
		voters []string
		change func(*claim)
		behind bool
	}{
		{"the next start", []string{"n1", "n2", "n3"}, func(*claim) {}, false},
		{"an earlier term", []string{"n1", "n2", "n3"}, func(c *claim) { c.Term = 2 }, true},
		{"a shorter log", []string{"n1", "n2", "n3"}, func(c *claim) { c.Last = 19 }, true},
		{"from before the start that counts", []string{"n1", "n2", "n3"}, func(c *claim) { c.Instances = []uint64{6, 8} }, true},
		{"a shorter log of one of two", []string{"n1", "n3"}, func(c *claim) { c.Last = 19 }, false},
		// A process may ask for the leader's commit index before learning that it is an older copy.
		// That index alone would admit it with a vote.
		{"an older copy that asks", []string{"n1", "n2", "n3"}, func(c *claim) { c.Term, c.NeedsLeader = 2, true }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			judge, known := newTestGuard(t, c.voters...)
			next := claim{Process: Process{Instance: 8, Dir: known.Dir}, Starts: 3, Instances: []uint64{6, 7, 8}, Term: 3, Last: 30, Commit: 20}
			c.change(&next)
			v := judge.arbiter.judge(t.Context(), "n3", next)
			if v.Behind != c.behind || v.Persisted || next.NeedsLeader != (v.LeaderCommit == 30) {
				t.Errorf("judged %+v, want behind %v", v, c.behind)
			}
			if !judge.IsCurrent("n3", known.Dir, 7) || judge.IsCurrent("n3", known.Dir, 8) {
				t.Error("an unpersisted instance is current")
			}
		})
	}
}

// joined is a joining node whose log so far lists it as the only voter.
type joined struct {
	voters
	hadLog bool
}

func (j joined) Identity() datadir.Identity { return datadir.Identity{State: datadir.Joiner} }
func (j joined) Raft() *raft.Raft           { return new(raft.Raft) }
func (j joined) HadLog() bool               { return j.hadLog }

// A bootstrap node that was removed and rejoins with an empty directory replays the log from the
// start, so it briefly looks like an old copy. It must only abstain, whereas a real old copy must
// exit.
func TestRejoiningBootstrapNodeIsNotAnOldCopy(t *testing.T) {
	for _, hadLog := range []bool{false, true} {
		c, _ := newTestGuard(t, "n1", "n2", "n3")
		var failed error
		c.Node, c.Fail = joined{voters{"n1"}, hadLog}, func(err error) { failed = err }
		goesOn := c.claimant.handleVerdicts(c.Node.Raft(), Process{}, map[string]verdict{"n2": {Commit: 6000}})
		if goesOn == hadLog || (failed != nil) != hadLog || goesOn && c.catchUp.Load() == 0 {
			t.Errorf("hadLog %v: proceeds %v, catchUp %d, error %v", hadLog, goesOn, c.catchUp.Load(), failed)
		}
	}
}
