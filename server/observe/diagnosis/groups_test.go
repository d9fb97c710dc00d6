package diagnosis

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/shard"
)

func TestDiagnoseGroups(t *testing.T) {
	for _, tt := range []struct {
		name    string
		change  func(c *Cluster, home *Group)
		verdict Verdict
		codes   []Code
		says    string
	}{
		{"balanced", func(*Cluster, *Group) {}, Healthy, nil, "group g2 tolerates 1 more failure"},
		{"moving", func(_ *Cluster, g *Group) { g.Leaving = 5 }, Healthy, nil, ""},
		{"unreachable", func(_ *Cluster, g *Group) { g.Status, g.Problem = Unreachable, "timeout" }, Unavailable, []Code{GroupUnreachable}, "group home cannot commit"},
		{"unreachable without slots", func(_ *Cluster, g *Group) { g.Status, g.Slots = Unreachable, 0 }, Degraded, []Code{GroupUnreachable}, "h:6379"},
		{"own election", func(c *Cluster, _ *Group) { c.node(1).Role, c.Groups[0].Status = "candidate", Unreachable }, Unavailable, []Code{NoLeader}, "group g2 cannot commit"},
		{"node elsewhere", func(_ *Cluster, g *Group) { g.Nodes[0].Up = false }, Degraded, []Code{NodeDown}, "group home cannot reach n1"},
		{"diverged elsewhere", func(_ *Cluster, g *Group) {
			other := healthy(3)
			other.node(1).Role, other.Members[0].ForkIndex = "diverged", 20
			r := Diagnose(other)
			g.Nodes[0].Up, g.Health = false, r.GroupHealth()
		}, Degraded, []Code{Diverged}, "In group home, n1 diverged"},
		{"waiting", func(c *Cluster, _ *Group) { c.GroupStatus = shard.Waiting }, Degraded, []Code{GroupInactive}, "raftkv group add g2"},
		{"retired", func(c *Cluster, _ *Group) { c.GroupStatus = shard.Retired }, Degraded, []Code{GroupInactive}, "Stop its nodes"},
		{"recovered", func(_ *Cluster, g *Group) { g.Status = shard.Recovered }, Unavailable, []Code{GroupInactive}, "raftkv group add home h:8000"},
		{"blocked", func(_ *Cluster, g *Group) { g.Leaving, g.Problem = 5, "no memory" }, Degraded, []Code{MovesBlocked}, "no memory"},
		{"paused", func(c *Cluster, g *Group) { g.Leaving, g.Problem, c.MovesPaused = 5, "paused", true }, Healthy, []Code{MovesBlocked}, "CONFIG SET move-rate"},
	} {
		c := healthy(3)
		c.Sharding = Sharding{Group: "g2", GroupStatus: shard.Active, Groups: []Group{
			{Name: "g2", Status: shard.Active, Slots: 8192},
			{Name: "home", Status: shard.Active, Slots: 8192, Nodes: []GroupNode{{ID: "n1", RESP: "h:6379", Raft: "h:8000", Up: true}}},
		}}
		tt.change(&c, &c.Groups[1])
		r := Diagnose(c)
		var codes []Code
		for _, f := range r.Findings {
			codes = append(codes, f.Code)
		}
		if r.Verdict != tt.verdict || !slices.Equal(codes, tt.codes) || !strings.Contains(r.String(), tt.says) {
			t.Errorf("%s: got %s\nwant %s with %v and %q", tt.name, &r, tt.verdict, tt.codes, tt.says)
		}
	}
}

func TestOneGroupIsNotMentioned(t *testing.T) {
	if text, err := json.Marshal(Diagnose(healthy(1))); err != nil || strings.Contains(string(text), "group") {
		t.Errorf("got %s, %v", text, err)
	}
}

func TestSummaryPointsToAnotherGroup(t *testing.T) {
	for group, want := range map[string]string{
		"home": "degraded: group home tolerates 1 more failure",
		"g2":   "degraded: another group needs attention; group home tolerates 1 more failure",
	} {
		r := Report{Verdict: Degraded, Tolerates: 1, Findings: []Finding{{Severity: Warning, Group: group}}}
		if r.Group = "home"; r.Summary() != want {
			t.Errorf("got %q, want %q", r.Summary(), want)
		}
	}
}
