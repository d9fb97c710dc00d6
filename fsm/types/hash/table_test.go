package hash

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// longFields returns a large hash with n fields, and its model.
func longFields(ws *dict.Workspace, n int) (m *Map, want model) {
	m = New(ws)
	for i := range n {
		p := pair{fmt.Sprint("f", i), strings.Repeat("v", 100+i), 0}
		m.Set(p.field(), 0, &Limits{Entries: 128, Value: 64})
		want.set(p)
	}
	return m, want
}

func TestFewFieldsNeedNoTable(t *testing.T) {
	ws := new(dict.Workspace)
	for n, want := range map[int]bool{1: true, 16: true, 17: false} {
		m, _ := longFields(ws, n)
		clone := m.clone()
		if clone.bare {
			t.Errorf("%d fields: a clone is bare while it shares its page", n)
		}
		clone.Set(pair{"f0", "short", 0}.field(), 0, &Limits{})
		if loaded := reload(t, m, ws); m.bare != want || loaded.bare != want || clone.bare != want {
			t.Errorf("%d fields: bare = %v, after a load %v, in a written clone %v; want %v", n, m.bare, loaded.bare, clone.bare, want)
		}
	}
	m, _ := longFields(ws, 2)
	f, limits := pair{"f0", strings.Repeat("w", 100), 0}.field(), new(Limits)
	if n := testing.AllocsPerRun(10, func() { m.Set(f, 0, limits); m.Get(f.Name, 0) }); n != 0 {
		t.Errorf("a write and a read allocate %v times, want 0", n)
	}
}

// Whether a table is bare differs between replicas, so nothing that they must agree on may depend on it.
func TestBareIsInvisible(t *testing.T) {
	ws := new(dict.Workspace)
	var results []string
	for _, bare := range []bool{true, false} {
		m, want := longFields(ws, 5)
		if !bare {
			m.openTable()
		}
		order, size, growth := pairs(m, 0), m.Size(), m.ConversionGrowth()+m.TimedConversionGrowth()+m.ExpiryGrowth()
		var log dict.UndoLog
		log.Begin()
		m.Track(&log)
		m.Set(pair{"f1", "changed", 0}.field(), 0, &Limits{})
		longFields(ws, 3) // must not reuse the table that the log refers to
		m.Set(pair{"new", "value", 0}.field(), 0, &Limits{})
		m.Delete([]byte("f2"), 0)
		results = append(results, fmt.Sprint(order, size, growth, m.Size(), log.Size()))
		log.Undo()
		equal(t, m, want, 0)
	}
	if results[0] != results[1] {
		t.Errorf("bare: %s\nwith a table: %s", results[0], results[1])
	}
}

func TestDiffOfBareTables(t *testing.T) {
	ws := new(dict.Workspace)
	base, _ := longFields(ws, 5)
	m, target := base.clone(), reload(t, base, ws)
	m.Set(pair{"f1", "changed", 0}.field(), 0, &Limits{})
	m.Delete([]byte("f2"), 0)
	edits := 0
	m.Diff(base, func(edit []byte) {
		if edits++; target.Patch(edit, 0) != nil {
			t.Errorf("invalid edit %q", edit)
		}
	})
	if got, want := pairs(target, 0), pairs(m, 0); edits != 2 || !slices.Equal(got, want) {
		t.Errorf("%d edits yield %v, want 2 and %v", edits, got, want)
	}
}
