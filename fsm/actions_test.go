package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// actionsOf applies a proposal of ann's as a follower does, and describes its actions. Words are separated by "|".
func actionsOf(t *testing.T, version uint16, p entry.Proposal, lines ...string) (got []string) {
	t.Helper()
	m, err := Bootstrap("uuid", system.Member{ID: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	m.OnActions(func(_ uint64, _ int64, actions []Action) {
		for _, a := range actions {
			text := fmt.Sprintf("%s db%d x%d %v", a.Name, a.DB, a.Count, a.Origin)
			if a.RolledBack {
				text += " rolled back"
			}
			if a.Err != nil {
				text += " failed"
			}
			got = append(got, text)
		}
	})
	for _, line := range lines {
		c := entry.Command{Caller: &entry.Caller{Origin: &entry.Origin{User: "ann", Address: "a:1"}}}
		for word := range strings.SplitSeq(line, "|") {
			c.Args = append(c.Args, []byte(word))
		}
		p.Commands = append(p.Commands, c)
	}
	limit := entry.Proposal{System: true, Commands: []entry.Command{system.SettingsSet(system.Value{Name: system.ScriptMaxSteps, N: 1_000_000})}}
	b, err := entry.Decode(entry.Append(nil, &entry.Batch{Version: version, Now: 1, Proposals: []entry.Proposal{limit, p}}))
	if err != nil {
		t.Fatal(err)
	}
	m.Apply(Position{Index: 2, Term: 1}, b, nil)
	return got[1:]
}

func TestActions(t *testing.T) {
	for _, tt := range []struct {
		name        string
		atomic      bool
		lines, want []string
	}{
		{"ordinary write", false, []string{"SET|a|b"}, nil},
		{"pipeline", false, []string{"flushall", "FLUSHALL"}, []string{"FLUSHALL db0 x1 &{ann a:1}", "FLUSHALL db0 x1 &{ann a:1}"}},
		{"prefix", false, []string{"RAFT.FENCE|FLUSHDB"}, []string{"FLUSHDB db0 x1 &{ann a:1}"}},
		{"loop", false, []string{"EVAL|redis.call('select',2) for i=1,50 do redis.call('flushdb') end|0"}, []string{"FLUSHDB db2 x50 &{ann a:1}"}},
		{"limit", true, []string{"FLUSHDB", "EVAL|while true do end|0"}, []string{"FLUSHDB db0 x1 &{ann a:1} rolled back"}},
		{"function", false, []string{"FUNCTION|DELETE|none"}, []string{"DELETE db0 x0 &{ann a:1} failed"}},
		{"import", false, []string{"RAFT.IMPORT|OPEN|name|owner|SHARED", "RAFT.IMPORT|LIST"}, []string{"OPEN db0 x0 &{ann a:1}"}},
	} {
		if got := actionsOf(t, feature.Newest, entry.Proposal{Atomic: tt.atomic}, tt.lines...); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestActionsOfAScriptAreBounded(t *testing.T) {
	got := actionsOf(t, feature.Newest, entry.Proposal{}, "EVAL|for i=0,9 do for j=0,9 do redis.call('swapdb',i,j) end end|0", "FLUSHALL")
	if want := []string{" db0 x84 &{ann a:1}", "FLUSHALL db0 x1 &{ann a:1}"}; len(got) != 18 || !slices.Equal(got[16:], want) {
		t.Errorf("got %q, want 16 actions and then %q", got, want)
	}
}

func TestOriginIsNotLoggedBelowItsVersion(t *testing.T) {
	got, want := actionsOf(t, feature.Origins-1, entry.Proposal{}, "FLUSHALL"), []string{"FLUSHALL db0 x1 <nil>"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
