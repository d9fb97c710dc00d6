package cluster

import (
	"testing"
	"time"
)

func TestLeaderPriority(t *testing.T) { simulate(t, testLeaderPriority) }
func testLeaderPriority(t *testing.T) {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	nodes[1].priority, nodes[2].priority = 1, 2
	startTrio(t, nodes)
	settlesOn := func(want *testNode, running []*testNode) {
		t.Helper()
		time.Sleep(15 * time.Second) // simulated
		term := want.Status(background(t)).Term
		time.Sleep(30 * time.Second)
		if got := leaderOf(t, running); got != want || want.Status(background(t)).Term != term {
			t.Fatalf("%s leads, want %s to lead since term %d", got.cfg.NodeID, want.cfg.NodeID, term)
		}
		want.write(t, "INCR n")
	}
	settlesOn(nodes[2], nodes)
	nodes[2].stop(t)
	settlesOn(nodes[1], nodes[:2])
	nodes[2].run(t, "n3")
	settlesOn(nodes[2], nodes)
}

func TestPriorityIgnoresSlowDisk(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
		nodes[2].priority = 9
		startTrio(t, nodes)
		slowDown := func(tn *testNode) {
			for range 1000 {
				tn.state.Timings.Fsync(time.Now().Add(-60*time.Millisecond), time.Now())
			}
		}
		slowDown(nodes[2])
		must(t, nodes[0].Transfer(background(t), ""))
		time.Sleep(30 * time.Second) // simulated
		if got := leaderOf(t, nodes); got != nodes[1] {
			t.Fatalf("%s leads, want n2", got.cfg.NodeID)
		}
		slowDown(nodes[1])
		eventually(t, "the priority decides among slow disks", func() bool { return leaderOf(t, nodes) == nodes[2] })
	})
}
