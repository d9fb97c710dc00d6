package pitr

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// With skewed clocks or a lagging archive, the two sides of a move can stop at any pair of steps.
func TestDivide(t *testing.T) {
	move := shard.Move{Slots: shard.Range{First: 0, Last: 9}, Source: shard.Home, Target: "g2", Epoch: 1}
	before := shard.Initial("id").Owners
	after, give := before.Set(move.Result()), archive.Give{Move: move, Index: 7}
	at := func(name string, owners shard.Table, gives ...archive.Give) *group {
		return &group{state: &shard.State{Self: name, Map: shard.Map{Owners: owners}}, gives: gives}
	}
	missing := &group{err: errors.New("no archive")}
	for _, tc := range []struct {
		name     string
		home, g2 *group
		want     string
	}{
		{"before", at("home", before), at("g2", before), "home@0[0-16383] <nil>"},
		{"after", at("home", after, give), at("g2", after), "home@0[10-16383] g2@0[0-9] <nil>"},
		{"both hold", at("home", before), at("g2", after), "home@0[10-16383] g2@0[0-9] <nil>"},
		{"neither holds", at("home", after, give), at("g2", before), "home@0[10-16383] home@7[0-9] <nil>"},
		{"GIVE precedes the base", at("home", after), at("g2", before), "slot 0 was moving"},
		{"empty group is missing", at("home", before), missing, "home@0[0-16383] <nil>"},
		{"owner is missing", at("home", after, give), missing, "group g2: no archive"},
	} {
		parts, err := divide(map[string]*group{"home": tc.home, "g2": tc.g2})
		got := ""
		for _, p := range parts {
			got += fmt.Sprintf("%s@%d%v ", p.group, p.before, p.slots.Ranges())
		}
		if got += fmt.Sprint(err); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %s, want %s", tc.name, got, tc.want)
		}
	}
}
