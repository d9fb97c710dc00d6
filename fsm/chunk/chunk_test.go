package chunk

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// proposal returns a random proposal, and how it must look after Join.
func proposal(rnd *rand.Rand) (p, want *entry.Proposal) {
	p = &entry.Proposal{Atomic: rnd.IntN(2) == 0, DB: rnd.IntN(3)}
	for range rnd.IntN(3) {
		p.Watches = append(p.Watches, entry.Watch{DB: 1, Key: []byte("w"), Version: rnd.Uint64N(1000)})
	}
	want = &entry.Proposal{Atomic: p.Atomic, DB: p.DB, Watches: p.Watches}
	for i := range 1 + rnd.IntN(5) {
		c := entry.Command{Read: i > 0 && rnd.IntN(4) == 0}
		for range 1 + rnd.IntN(6) {
			a := make([]byte, []int{0, 1, 126, 127, 128, 129, 999, 1000, 1001, 16383, 16384, 5000}[rnd.IntN(12)])
			for j := range a {
				a[j] = byte(rnd.Uint32())
			}
			c.Args = append(c.Args, a)
		}
		if rnd.IntN(4) == 0 {
			c.In(p.DB + 1)
		}
		p.Commands = append(p.Commands, c)
		if !c.Read {
			want.Commands = append(want.Commands, c)
		}
	}
	return p, want
}

// Split and Join round-trip at any chunk size, even if chunks are regenerated.
func TestSplitAndJoin(t *testing.T) {
	for seed := range tier.Size[uint64](10, 300) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		p, want := proposal(rnd)
		c := Split(p, seed, feature.Newest)
		var s Buffer
		most := 1 + rnd.IntN(3000)
		for n := 0; ; n++ {
			chunk := c.Next(most)
			if len(chunk.Data) == 0 {
				t.Fatalf("seed %d: an empty chunk at %d of %d", seed, chunk.Offset, chunk.Size)
			}
			switch rnd.IntN(40) {
			case 0:
				continue // not logged, so retry
			case 1:
				if n < 1000 {
					c.Restart()
					continue
				}
			}
			wire := chunk.Proposal()
			got, is := Of(&wire)
			if !is || !reflect.DeepEqual(got, chunk) {
				t.Fatalf("seed %d: a chunk at %d of %d became one at %d of %d", seed, chunk.Offset, chunk.Size, got.Offset, got.Size)
			}
			whole, taken := s.Put(got, int64(n))
			if !taken {
				t.Fatalf("seed %d: the chunk at %d was not taken", seed, chunk.Offset)
			}
			c.Advance()
			if !chunk.Last() {
				continue
			}
			joined, err := Join(whole)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if a, b := fmt.Sprint(*joined), fmt.Sprint(*want); a != b {
				t.Fatalf("seed %d: another proposal came out", seed)
			}
			break
		}
		if _, left := s.Due(); left {
			t.Fatalf("seed %d: the complete proposal is still buffered", seed)
		}
	}
}

func piece(id uint64, size, at, n int) Chunk {
	return Chunk{ID: id, Size: size, Offset: at, Data: bytes.Repeat([]byte{byte(id)}, n)}
}

func TestBuffer(t *testing.T) {
	var s Buffer
	put := func(p Chunk, now int64, want bool) {
		t.Helper()
		if _, taken := s.Put(p, now); taken != want {
			t.Errorf("piece %d of proposal %d: taken is %v", p.Offset, p.ID, taken)
		}
	}
	put(piece(1, 10, 4, 2), 1, false) // no first chunk
	put(piece(1, 10, 0, 4), 1, true)
	put(piece(2, 10, 0, 5), 2, true)
	put(piece(1, 10, 5, 2), 3, false) // a gap
	put(piece(1, 10, 3, 2), 3, false) // duplicate
	put(piece(1, 11, 4, 2), 3, false) // wrong size
	put(piece(1, 10, 4, 2), 3, true)
	shown := s.Parts()
	put(piece(2, 10, 0, 3), 4, true) // restart
	if len(shown) != 2 || len(shown[0].Data) != 6 || len(shown[1].Data) != 5 {
		t.Errorf("what was shown changed: %v", shown)
	}
	if due, ok := s.Due(); !ok || due != 3+timeout {
		t.Errorf("due at %d, %v", due, ok)
	}
	s.Expire(3 + timeout)
	put(piece(1, 10, 6, 1), 5, false)
	put(piece(2, 10, 3, 1), 5, true)
	put(piece(3, MaxSize, 0, 1), 6, true) // evicts all others
	put(piece(2, 10, 4, 1), 7, false)
	s.Clear()
	if _, left := s.Due(); left {
		t.Error("something is left")
	}
}

// Arbitrary input must not panic or cause excessive allocation.
func FuzzJoin(f *testing.F) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 5 {
		p, _ := proposal(rnd)
		f.Add(Split(p, 1, feature.Newest).Next(1 << 20).Data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := Join(data)
		if err == nil && len(p.Commands) > len(data) {
			t.Errorf("%d commands of %d bytes", len(p.Commands), len(data))
		}
	})
}

// The chunks inside a long argument are not copied.
func TestChunksAliasLongArgument(t *testing.T) {
	const size = 1000
	p := entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("SET"), []byte("k"), make([]byte, 100*size)}}}}
	s := Split(&p, 1, 4)
	allocs := testing.AllocsPerRun(50, func() { // the warm-up run takes the first chunk, which has the header
		s.Next(size)
		s.Advance()
	})
	if allocs > 0 {
		t.Errorf("%v allocations per chunk, want 0", allocs)
	}
}
