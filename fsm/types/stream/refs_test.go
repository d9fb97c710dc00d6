package stream

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"unsafe"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// changeRefs makes a random change that involves a claim queue, references or IIDs.
func changeRefs(s *Stream, r *rand.Rand, now int64) {
	name := []byte(strconv.Itoa(r.IntN(2)))
	s.Create(name, MaxID, Unknown)
	g, _ := s.Edit(name)
	id := ID{MS: s.Last().MS - uint64(r.IntN(8))}
	c, ok := g.Consumer(name)
	if !ok {
		c = g.Create(name, now)
	}
	switch r.IntN(12) {
	case 0, 1:
		s.Append(ID{MS: uint64(now)}, asBytes([]string{"f", "v"}), Limits{Entries: 3})
	case 2, 3:
		g.Assign(Pending{ID: id, Time: now - int64(r.IntN(3))*1000, Count: 1}, g.Own(c))
	case 4:
		g.CreateQueue()
		g.Release(id, 2)
	case 5:
		g.Ack(id)
	case 6:
		if g.HasQueue() && g.Claimable(now) > 0 {
			g.MarkDangling(g.NextClaimable())
		}
	case 7:
		switch r.IntN(8) {
		case 0, 1:
			g.Remove(c)
		case 2, 3:
			s.IndexPending(name)
		case 4:
			s.Destroy(name)
		case 5:
			if g.Indexed() {
				g.UnindexPending()
			}
		}
	case 8:
		refs := s.References()
		s.TrimEach(Trim{MaxLen: 3}, Judge{Entry: func(id ID) Verdict { return Verdict(min(1, len(refs.AppendHolders(nil, id)))) }})
	case 9:
		if e := s.EditIdempotency(); e.Sweepable(now) {
			e.Sweep()
		} else if r.IntN(8) == 0 {
			e.SetRetention(Retention{Seconds: 1 + r.IntN(9), Size: 1 + r.IntN(4)})
		}
	default:
		s.EditIdempotency().Record([]byte(strconv.Itoa(r.IntN(4))), []byte(strconv.Itoa(r.IntN(6))), id)
	}
}

// TestRefsSurviveSnapshots applies the same changes to two streams. One is also reloaded, cloned,
// and changed and rolled back, none of which may leave a trace.
func TestRefsSurviveSnapshots(t *testing.T) {
	ws := &dict.Workspace{}
	for seed := range uint64(tier.Size(10, 300)) {
		plain, other := New(ws), New(ws)
		r1, r2, noise := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
		for now := int64(1000); now < 300_000; now += 1000 {
			frozen, before := other, snapshotParts(t, other)
			other = other.clone()
			var log dict.UndoLog
			log.Begin()
			other.Track(&log)
			changeRefs(other, noise, now)
			log.Undo()
			changeRefs(plain, r1, now)
			changeRefs(other, r2, now)
			if !slices.Equal(snapshotParts(t, frozen), before) {
				t.Fatalf("seed %d at %d: a change to a clone reached the original", seed, now)
			}
			if noise.IntN(3) == 0 {
				other = reload(t, other, ws)
			}
			if got, want := snapshotParts(t, other), snapshotParts(t, plain); !slices.Equal(got, want) {
				t.Fatalf("seed %d at %d:\n got %q\nwant %q", seed, now, got, want)
			}
			if want := EmptySize + counted(plain); plain.Size() != want || other.Size() != want {
				t.Fatalf("seed %d at %d: sizes are %d and %d, want %d", seed, now, plain.Size(), other.Size(), want)
			}
		}
	}
}

// TestRefsCostNothingUnused pins the allocation size classes of a stream and a group.
func TestRefsCostNothingUnused(t *testing.T) {
	if s, g := unsafe.Sizeof(Stream{}), unsafe.Sizeof(Group{}); s > streamStruct || g > groupStruct {
		t.Errorf("a Stream has %d bytes and a Group %d, want at most %d and %d", s, g, streamStruct, groupStruct)
	}
}
