package history

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/store"
)

// stored describes the archive of a history that has ended.
type stored struct {
	head      archive.Head
	changes   []int64 // the times of its entries
	retiredBy string
}

func original(id string, through int64, changes ...int64) stored {
	return stored{head: archive.Head{Cluster: id, Through: through, Due: through + 1}, changes: append([]int64{1}, changes...)}
}

// branch returns a history that begins at a time, and starts to archive 10 ms later. As in a real archive, its
// first entry has the time of the last entry that it has kept.
func (parent stored) branch(id string, cause system.Cause, at, through int64, changes ...int64) stored {
	s := original(id, through, changes...)
	b := system.Branch{Cluster: id, Parent: parent.head.Cluster, Time: at, Cause: cause}
	if s.head.Branches = (system.Timeline{Branches: parent.head.Branches}).Branch(b).Branches; cause != system.CausePromote {
		s.head.Recovered = at + 10
	}
	return s
}

// choose returns the ID of the chosen history, or an error text.
func choose(t *testing.T, all []stored, cluster string, target archive.Target) string {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := store.Dir{Path: t.TempDir()}
	for _, s := range all {
		must(s.head.Write(t.Context(), dir))
		if s.retiredBy != "" {
			must(archive.Retirement{Cluster: s.head.Cluster, By: s.retiredBy}.Write(t.Context(), dir))
		}
		for i, at := range s.changes {
			segment := archive.Segment{Cluster: s.head.Cluster, After: archive.Point{Index: uint64(i)}}
			segment.Entries = []archive.Entry{{Point: archive.Point{Index: uint64(i + 1), Time: at}}}
			must(dir.Put(t.Context(), segment.File().Name(), segment.Encode()))
		}
	}
	listings, err := archive.ListWithHeads(t.Context(), dir, cluster)
	must(err)
	c, err := Load(t.Context(), listings, cluster != "")
	must(err)
	choice, err := c.Choose(t.Context(), target)
	if err != nil {
		return err.Error()
	}
	return choice.ID
}

func TestChoose(t *testing.T) {
	const promote, recover, restore = system.CausePromote, system.CauseRecover, system.CauseRestore
	const both, unknown, sideBySide, missing = "were live at that time", "not known which", "side by side", "has no archive of it"
	lost, running := original("a", 100, 90), original("a", 500, 90, 250)
	promoted := lost.branch("b", promote, 200, 600, 220)
	unstarted := promoted
	unstarted.changes = nil
	stray := stored{head: archive.Head{Cluster: "0", Through: 400, Due: 401}, changes: []int64{350}, retiredBy: "b"}
	for _, tt := range []struct {
		name    string
		all     []stored
		cluster string
		want    map[int64]string // by time; 0 is the latest state
	}{
		{"promotion", []stored{lost, promoted}, "", map[int64]string{95: "a", 150: "a", 200: "b", 700: "b", 0: "b"}},
		{"promotion without a base", []stored{lost, unstarted}, "", map[int64]string{95: "a", 300: "b", 0: "b"}},
		{"the old voters return", []stored{running, promoted}, "", map[int64]string{150: "a", 240: "b", 300: both, 550: "b", 0: "b"}},
		{"the old voters are idle", []stored{original("a", 500, 90), promoted}, "", map[int64]string{300: "b"}},
		{"the old voters outlast the new", []stored{running, lost.branch("b", promote, 200, 300)}, "", map[int64]string{400: unknown}},
		{"the operator chooses the old", []stored{running, promoted}, "a", map[int64]string{300: "a", 0: "a"}},
		{"the operator chooses the new", []stored{running, promoted}, "b", map[int64]string{150: "a", 300: "b"}},
		{"recovery", []stored{lost, lost.branch("b", recover, 200, 600)}, "", map[int64]string{95: "a", 205: "b", 300: "b", 0: "b"}},
		{"rehearsal", []stored{running, lost.branch("b", recover, 200, 300)}, "", map[int64]string{205: "a", 250: both, 400: "a", 550: sideBySide, 0: sideBySide}},
		{"restore", []stored{lost, lost.branch("b", restore, 200, 600)}, "", map[int64]string{95: "a", 300: "b", 0: "b"}},
		{"restore next to its source", []stored{running, lost.branch("b", restore, 200, 600)}, "", map[int64]string{205: "a", 300: both, 550: "b", 0: sideBySide}},
		{"three histories", []stored{lost, promoted, promoted.branch("c", recover, 700, 900)}, "", map[int64]string{95: "a", 300: "b", 800: "c", 0: "c"}},
		{"the middle one has no archive", []stored{lost, promoted.branch("c", recover, 700, 900)}, "", map[int64]string{95: "a", 300: missing, 800: "c"}},
		{"the old one has no archive", []stored{promoted}, "", map[int64]string{95: missing, 300: "b"}},
		{"a promotion was given up", []stored{lost, lost.branch("b", promote, 150, 400), lost.branch("c", promote, 200, 600)}, "", map[int64]string{160: "b", 300: both, 500: "c", 0: "c"}},
		{"the old voters form an empty cluster", []stored{lost, promoted, stray}, "", map[int64]string{95: "a", 300: "b", 380: both, 500: "b", 0: "b"}},
		{"unrelated clusters", []stored{lost, original("b", 600)}, "", map[int64]string{95: "2 clusters", 0: "2 clusters"}},
	} {
		for at, want := range tt.want {
			if got := choose(t, tt.all, tt.cluster, archive.Target{Time: at}); got != want && (len(want) == 1 || !strings.Contains(got, want)) {
				t.Errorf("%s, at %d: got %q, want %q", tt.name, at, got, want)
			}
		}
	}
}

// The heads of older releases have no branches.
func TestChooseAfterRecovery(t *testing.T) {
	for _, tt := range []struct {
		name                              string
		oldThrough, recovered, newDue, at int64
		want                              string // "" if the operator must choose
	}{
		{"the old cluster was lost", 100, 150, 200, 0, "b"},
		{"a lost write", 100, 150, 200, 90, "a"},
		{"a lost write, and no time of the recovery", 100, 0, 200, 90, "a"},
		{"the old cluster runs beside a rehearsal", 180, 150, 200, 0, ""},
		{"the old cluster ran on after a promotion", 180, 0, 200, 0, "b"},
		{"the old cluster outlived a rehearsal", 300, 150, 200, 0, ""},
		{"an older binary wrote the head", 300, 0, 0, 0, "b"},
	} {
		next := stored{head: archive.Head{Cluster: "b", Due: tt.newDue, History: archive.History{Replaces: []string{"a"}, Recovered: tt.recovered}}, changes: []int64{1}}
		got := choose(t, []stored{original("a", tt.oldThrough), next}, "", archive.Target{Time: tt.at})
		if strings.Contains(got, "choose one with --cluster") {
			got = ""
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
