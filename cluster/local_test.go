package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

// Local reports the log, the snapshots, and a follower's full sync followed by a partial sync after
// its restart.
func TestLocal(t *testing.T) { simulate(t, testLocal) }
func testLocal(t *testing.T) {
	leader, joins := newNode(t, "n1"), newNode(t, "n2")
	leader.run(t, "n1")
	if l := leader.Local(); l.FirstIndex != 0 || l.Snapshots != (api.Snapshots{Writing: -1, Last: -1}) || l.LeaderSilence >= 0 {
		t.Errorf("a fresh node: %+v", l)
	}
	leader.write(t, "SET a 1")
	leader.write(t, "SET b 2")
	leader.write(t, "SETBIT b 0 0") // changes nothing
	if l := leader.Local(); l.FirstIndex != 1 || l.Snapshots.Changes != 2 || l.Snapshots.Writes != 2 {
		t.Errorf("after two writes: %+v", l)
	}
	if err := leader.Snapshot(background(t)); err != nil {
		t.Fatal(err)
	}
	leader.write(t, "DEL a")
	l := leader.Local()
	if s := l.Snapshots; l.FirstIndex < 2 || s.Changes != 1 || s.Written != 1 || s.Last <= 0 || s.Writing >= 0 {
		t.Errorf("after a snapshot and a write: %+v", l)
	}
	joins.run(t, "n2")
	addMember(t, leader, api.JoinRequest{ID: "n2", Raft: joins.addr})
	eventually(t, "a snapshot for n2", func() bool { return leader.Local().Syncs.Full == 1 })
	if got := leader.Local().Syncs.Partial; got != 0 {
		t.Errorf("%d followers needed no snapshot, want none", got)
	}
	eventually(t, "news from the leader", func() bool { return joins.Local().LeaderSilence >= 0 })

	joins.stop(t)
	joins.run(t, "n2")
	eventually(t, "n2 again, which needs no snapshot now", func() bool { return leader.Local().Syncs.Partial > 0 })
}
