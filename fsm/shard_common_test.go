package fsm

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/system"
)

func (g *moveGroup) common(step global.Step) string {
	return g.system(entry.Command{Args: step.Args()})
}

func (g *moveGroup) nextPatch() global.Step {
	return global.Step{Patch: g.groups[0].m.Common().Diff(g.m.Common().Manifest())}
}

// pull copies the home group's common state, and returns the number of patches.
func (g *moveGroup) pull() (patches int) {
	g.t.Helper()
	for ; g.m.Shards().Common < g.groups[0].m.Shards().Common; patches++ {
		g.wantPrefix(g.common(g.nextPatch()), "+OK")
	}
	return patches
}

func (r *moveRig) wantPrefix(got, want string) {
	r.t.Helper()
	if !strings.HasPrefix(got, want) {
		r.t.Fatalf("got %q, want prefix %q", got, want)
	}
}

func (g *moveGroup) doWords(words ...string) string {
	var cmd entry.Command
	for _, w := range words {
		cmd.Args = append(cmd.Args, []byte(w))
	}
	return g.apply(entry.Proposal{Commands: []entry.Command{cmd}})
}

// Older binaries ignore Patch.OnlyUsers, so it must not affect the result.
func TestUsersPatchWithAndWithoutNames(t *testing.T) {
	for _, names := range []bool{true, false} {
		r := newMoveRig(t)
		home, b := r.groups[0], r.groups[1]
		home.system(system.UsersSet(0, system.UserChange{Name: "changed", Rules: "on"}, system.UserChange{Name: "deleted", Rules: "on"}))
		b.pull()
		home.system(system.UsersSet(1, system.UserChange{Name: "changed", Rules: "off"}, system.UserChange{Name: "deleted"}, system.UserChange{Name: "new", Rules: "on"}))
		next := func() *global.Patch { return home.m.UsersPatch(b.m.Shards().Common, b.m.Users(), b.m.Common().Term) }
		p := next()
		if !names {
			p.OnlyUsers = nil
		}
		r.wantPrefix(b.common(global.Step{Patch: p}), "+OK")
		if !b.m.Users().Equal(home.m.Users()) || b.m.Shards().Common != home.m.Shards().Common {
			t.Errorf("with names %v: got %v, want %v", names, b.m.Users(), home.m.Users())
		}
		if home.do("SCRIPT LOAD return"); next() != nil {
			t.Error("a patch of the users would skip a script")
		}
	}
}

func TestCommonStateIsCopiedInPatches(t *testing.T) {
	r := newMoveRig(t)
	home, b := r.groups[0], r.groups[1]
	check := func(minPatches int) {
		t.Helper()
		patches := b.pull()
		got, want := b.m.Common(), home.m.Common()
		if patches < minPatches || !reflect.DeepEqual(got.Manifest(), want.Manifest()) || !got.System.Users().Equal(want.System.Users()) || settingsDiffer(got.System, want.System) {
			t.Fatalf("after %d patches (want at least %d): got %+v, want %+v", patches, minPatches, got, want)
		}
		b.restart()
	}
	b.system(system.SettingsSet(system.Value{Name: system.MoveRate, N: 1}), system.UsersSet(0, system.UserChange{Name: "stray", Rules: "on"}))
	check(1)
	home.system(system.UsersSet(0, system.UserChange{Name: "\xff", Rules: "on"}))
	check(1)
	home.system(system.SettingsSet(system.Value{Name: "set-max-intset-entries", N: 1}))
	check(1)
	for shift := range 2 { // the second round moves each function to another library
		home.do("FUNCTION FLUSH")
		for i := range 5 {
			code := fmt.Sprintf("#!lua name=l%d\nredis.register_function('f%d', function() end)--%s", i, (i+shift)%5, strings.Repeat("x", 750<<10))
			r.wantPrefix(home.doWords("FUNCTION", "LOAD", code), "$")
		}
		check(2)
	}
	r.wantPrefix(b.do("FUNCTION FLUSH"), "-ERR only the home group")
	for _, line := range []string{"FUNCTION FLUSH", "SCRIPT LOAD return", "SCRIPT FLUSH"} {
		home.do(line)
		check(1)
	}
}

func TestCommonRevisionGuardsPatchesAndMoves(t *testing.T) {
	r := newMoveRig(t)
	home, b := r.groups[0], r.groups[1]
	home.mustStep(shard.Step{Op: shard.Open, Move: shard.Move{ID: 1, Slots: slotsOfTag("a"), Target: b.name}})
	out := home.m.Shards().Out
	r.wantPrefix(b.system((&shard.Step{Op: shard.Expect, Move: out.Move, Stamp: out.Stamp}).Command()), "-ERR group b does not have the latest")

	late := b.nextPatch()
	b.at.Term++
	r.wantPrefix(b.common(late), "-ERR the copy")
	late = b.nextPatch()
	home.do("SCRIPT LOAD return")
	b.pull()
	r.wantPrefix(b.common(late), "-ERR the copy")
}

func TestCommonStateOfRecoveredHomeWins(t *testing.T) {
	r := newMoveRig(t)
	b := r.groups[1]
	for i := range uint64(3) {
		r.groups[0].system(system.UsersSet(i, system.UserChange{Name: "lost", Rules: "on"}))
	}
	b.pull()
	home := newMoveRig(t).groups[0] // as it was before these changes
	r.groups[0] = home
	for _, m := range []*Machine{home.m, home.follower.Machine} {
		if err := m.Rebootstrap("recovered", nil); err != nil {
			t.Fatal(err)
		}
	}
	next := home.m.Shards().Map
	next.Revision++
	next.Put(shard.Group{Name: shard.Home, ID: "recovered"})
	home.mustStep(shard.Step{Op: shard.Configure, Map: next})
	b.pull()
	if users := b.m.Common().System.Users(); users.Len() > 0 || users.Revision <= 3 {
		t.Errorf("got %+v, want no users and a higher revision", users)
	}
	home.restart()
}
