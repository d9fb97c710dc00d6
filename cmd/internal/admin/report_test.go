package admin

import (
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// oldStatus returns a reply to RAFT.STATUS from a release that does not say which members vote.
func oldStatus(roles ...string) []byte {
	list := func(elems ...resp.Value) resp.Value { return resp.Value{Kind: resp.KindArray, Elems: elems} }
	text := func(s string) resp.Value { return resp.Value{Kind: resp.KindBulk, Str: []byte(s)} }
	var nodes []resp.Value
	for i, role := range roles {
		nodes = append(nodes, list(text("id"), text(string(rune('a'+i))), text("role"), text(role), text("match-index"), resp.Value{Kind: resp.KindInt}))
	}
	return list(text("node-id"), text("a"), text("role"), text(roles[0]), text("nodes"), list(nodes...)).Append(nil)
}

func TestVerdictFromOlderRelease(t *testing.T) {
	for _, tt := range []struct {
		roles     []string
		verdict   diagnosis.Verdict
		tolerates int
	}{
		{[]string{"leader", "follower", "follower"}, diagnosis.Healthy, 1},
		{[]string{"leader", "follower", "learner"}, diagnosis.Healthy, 0},
		{[]string{"follower", "leader", "down"}, diagnosis.Degraded, 0},
		{[]string{"candidate", "down", "down"}, diagnosis.Unavailable, 0},
		{[]string{"removed", "leader", "follower"}, diagnosis.Unavailable, 0},
	} {
		v, err := resp.Parse(oldStatus(tt.roles...))
		if r := diagnosis.Diagnose(parseStatus(v)); err != nil || r.Verdict != tt.verdict || r.Tolerates != tt.tolerates {
			t.Errorf("%v: got %s (%v), want %s, tolerating %d", tt.roles, &r, err, tt.verdict, tt.tolerates)
		}
	}
}

func FuzzParseStatus(f *testing.F) {
	f.Add(oldStatus("leader", "down"))
	f.Add([]byte("*1\r\n$5\r\nnodes\r\n"))
	f.Fuzz(func(t *testing.T, reply []byte) {
		if v, err := resp.Parse(reply); err == nil && diagnosis.Diagnose(parseStatus(v)).Verdict == "" {
			t.Errorf("no verdict for %q", reply)
		}
	})
}
