package stream

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

func changeGroup(s *Stream, r *rand.Rand) {
	name, id := []byte(strconv.Itoa(1+r.IntN(30))), ID{MS: r.Uint64N(40)}
	s.Create(name, ID{MS: r.Uint64N(40)}, Unknown)
	if r.IntN(20) == 0 {
		s.Destroy(name)
		return
	}
	g, _ := s.Edit(name)
	c, ok := g.Consumer(name)
	if !ok {
		c = g.Create(name, 1)
	}
	switch r.IntN(10) {
	case 0:
		g.SetLast(id, Unknown)
	case 1:
		g.Remove(c)
	case 4:
		if g.Indexed() && r.IntN(2) == 0 {
			g.UnindexPending()
		} else {
			s.IndexPending(name)
		}
	case 2, 3:
		if g.Pending() > 0 {
			g.Ack(g.Edge(r.IntN(2) == 0))
		}
	default:
		g.Assign(Pending{ID: id}, g.Own(c))
	}
}

// The index must give the results of a pass over all groups. Its price must not depend on when it was built, because
// only some replicas clone or load the stream.
func TestGroupIndex(t *testing.T) {
	r, s := rand.New(rand.NewPCG(1, 2)), New(new(dict.Workspace))
	s.Create([]byte("0"), MaxID, Unknown)
	for step := range 1500 {
		for range r.IntN([]int{4, 4, 4, 60}[r.IntN(4)]) {
			changeGroup(s, r)
		}
		if step%50 == 0 {
			var log dict.UndoLog
			log.Begin()
			s.Track(&log)
			changeGroup(s, r)
			s.IndexedReferences()
			log.Undo()
		}
		fresh := *s
		fresh.index = nil
		all, indexed, rebuilt := s.References(), s.IndexedReferences(), fresh.IndexedReferences()
		for id := (ID{MS: r.Uint64N(10)}); id.MS < 42; id.MS += 1 + r.Uint64N(9) {
			want := all.AppendHolders(nil, id)
			for _, refs := range []*References{indexed, rebuilt} {
				if got := refs.AppendHolders(nil, id); !slices.Equal(got, want) || refs.IsHeld(id, nil) != (len(want) > 0) || refs.Unread(id) != all.Unread(id) {
					t.Fatalf("step %d, ID %v: held by %v, want %v, or IsHeld or Unread is wrong", step, id, got, want)
				}
			}
		}
		if indexed.Seeks != rebuilt.Seeks {
			t.Fatalf("step %d: %d seeks, but %d with a new index", step, indexed.Seeks, rebuilt.Seeks)
		}
	}
}

// A slot move must give the target the same holder index.
func TestDiffCarriesTheHolderIndex(t *testing.T) {
	r, ws := rand.New(rand.NewPCG(1, 2)), new(dict.Workspace)
	s, target := New(ws), New(ws)
	for step := range 300 {
		base := s
		s = s.clone()
		for range r.IntN(40) {
			changeGroup(s, r)
		}
		s.Diff(base, func(edit []byte) {
			if err := target.Patch(edit, 0); err != nil {
				t.Fatal(err)
			}
		})
		if !slices.Equal(snapshotParts(t, target), snapshotParts(t, s)) || EmptySize+counted(target) != s.Size() {
			t.Fatalf("step %d: the target differs, or has %d bytes instead of %d", step, target.Size(), s.Size())
		}
	}
}
