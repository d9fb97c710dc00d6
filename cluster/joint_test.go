package cluster

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

func set(key, value string) entry.Proposal {
	return entry.Proposal{Commands: []entry.Command{{Args: words("SET " + key + " " + value)}}}
}

// A former leader has an uncommitted tail. While it is down, the others compact their logs to an
// index inside that tail. It must install their snapshot and follow.
func TestLostTailUnderSnapshot(t *testing.T) { simulate(t, testLostTailUnderSnapshot) }
func testLostTailUnderSnapshot(t *testing.T) {
	for _, beyond := range []uint64{0, 20} { // how far its entries go beyond the snapshot
		nodes := trio(t)
		old := leaderOf(t, nodes)
		old.write(t, "SET k old")
		var others []*testNode
		for _, tn := range nodes {
			if tn != old {
				others = append(others, tn)
			}
		}
		term := old.state.Raft.Load().CurrentTerm()
		old.stop(t)
		next := leaderOf(t, others)
		for range 10 {
			next.write(t, "INCR n")
		}
		last, _ := next.state.Raft.Load().Logs.LastIndex()
		for _, tn := range others {
			eventually(t, "both have all", func() bool { return tn.state.Applied.Index.Load() >= last })
			must(t, tn.Snapshot(background(t)))
		}
		snapshots, err := next.state.Raft.Load().Snaps.List()
		must(t, err)

		// Append the entries that it wrote while partitioned.
		logs, err := old.state.Identity().LogKind().Open(old.Node.dir.Stores(), old.state.Identity().Cluster, logstore.WithTicker(old.cfg.Ticker))
		must(t, err)
		at, err := logs.LastIndex()
		must(t, err)
		for at++; at <= snapshots[0].Index+beyond; at++ {
			e := command(set("lost", "tail"))
			e.Index, e.Term = at, term
			must(t, logs.StoreLog(e))
		}
		must(t, logs.Close())

		old.run(t, old.cfg.NodeID)
		next.write(t, "SET k new")
		eventually(t, "the former leader follows", func() bool { return old.state.Applied.Index.Load() >= next.state.Applied.Index.Load() })
		for cmd, want := range map[string]string{"GET k": "$3\r\nnew\r\n", "GET n": "$2\r\n10\r\n", "GET lost": "$-1\r\n"} {
			if got := old.read(t, cmd); got != want {
				t.Errorf("%s = %q, want %q", cmd, got, want)
			}
		}
		for _, tn := range nodes {
			tn.stop(t)
		}
	}
}

// command returns an entry in the oldest format.
func command(p entry.Proposal) *raft.Log {
	return &raft.Log{Type: raft.LogCommand, Data: entry.Append(nil, &entry.Batch{Version: feature.First, ID: 1, Now: 1, Proposals: []entry.Proposal{p}})}
}
