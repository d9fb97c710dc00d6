package fsm

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestRestoreIsAllOrNothing(t *testing.T) {
	r := newRig(t)
	r.do("SET k old PX 100")
	other := newRig(t)
	other.index = 50
	other.now += 5000
	for i := range 2000 {
		other.do(fmt.Sprintf("SET key%d %s", i, strings.Repeat("v", 100)))
	}
	data := stream(t, other.m)
	before := r.m.Digest()
	for _, n := range []int{0, 9, 100, len(data) / 2, len(data) - 1} {
		if err := r.m.Restore(bytes.NewReader(data[:n])); err == nil {
			t.Fatalf("restored from %d of %d bytes", n, len(data))
		}
		if r.m.Digest() != before {
			t.Fatalf("a failed Restore of %d bytes changed the state", n)
		}
	}
	if err := r.m.Restore(iotest.HalfReader(bytes.NewReader(data))); err != nil {
		t.Fatal(err)
	}
	if r.m.Digest() != other.m.Digest() || r.m.Applied() != other.m.Applied() {
		t.Error("the restored state differs")
	}
	if _, ok := r.m.NextDue(); ok {
		t.Error("what was due in the old state is due in the new one")
	}
	r.index, r.now = other.index, other.now
	r.want("goes on", r.do("GET k", "EXISTS key0 key1999"), "$-1 :2")
}

// Later writes of any kind do not change a snapshot.
func TestSnapshotIsImmutable(t *testing.T) {
	r := newRig(t)
	long := strings.Repeat("x", 100_000)
	r.do("SET long "+long, "SET short v", "SET gone v", "SET due v PX 100")
	want := stream(t, r.m)
	s := r.m.Snapshot()
	r.now += 100
	r.do("APPEND long tail", "SETRANGE long 5 yyy", "SETBIT long 3 1", "APPEND short w", "DEL gone", "SET new v")
	r.doIn(3, "SET a b", "SWAPDB 0 3")
	for i := range 2 {
		var got bytes.Buffer
		if _, err := s.WriteTo(&got); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got.Bytes(), want) {
			t.Fatalf("written %d times: the snapshot changed at byte %d", i+1, difference(got.Bytes(), want))
		}
	}
	if s.Position() != (Position{Index: 2, Term: 1}) || s.Digest() == r.m.Digest() {
		t.Errorf("snapshot of position %v", s.Position())
	}
}

// Once all snapshots are released, values are modified in place. Writing a released snapshot
// panics.
func TestReleasedSnapshot(t *testing.T) {
	r := newRig(t)
	r.do("SET long " + strings.Repeat("x", 100_000))
	s := r.m.Snapshot()
	r.do("APPEND long tail") // this copies a chunk; the snapshot has the old one
	s.Release()
	s.Release()
	after := testing.AllocsPerRun(20, func() { r.do("SETRANGE long 5 yyy") })
	s = r.m.Snapshot()
	within := testing.AllocsPerRun(20, func() {
		r.m.Snapshot()
		r.do("SETRANGE long 5 zzz")
	})
	if within < after+3 {
		t.Errorf("%v allocations for a change of what is released, %v of what a snapshot holds", after, within)
	}
	s.Release()
	defer func() {
		if recover() == nil {
			t.Error("a released snapshot can be written")
		}
	}()
	_, _ = s.WriteTo(io.Discard)
}

// Snapshots written concurrently with Apply and Read must show their own position. Run with -race.
func TestSnapshotDuringApply(t *testing.T) {
	r := newRig(t)
	var wg sync.WaitGroup
	defer wg.Wait()
	for round := range tier.Size(8, 20) {
		for i := range 50 {
			key := fmt.Sprint(round * i % 97)
			r.do("SET s"+key+" "+key, "APPEND l"+key+" "+strings.Repeat(key, 3000), "SETRANGE l"+key+" 7 z", "PEXPIRE s"+key+" 40", "DEL s"+fmt.Sprint(i))
			r.now++
		}
		want := stream(t, r.m)
		s := r.m.Snapshot()
		wg.Go(func() {
			var got bytes.Buffer
			if _, err := s.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
				t.Errorf("round %d: snapshot differs at byte %d, error %v", round, difference(got.Bytes(), want), err)
			}
		})
		wg.Go(func() {
			for range 20 {
				if _, err := r.read(r.m.Now(), "GET l1", "DBSIZE", "RANDOMKEY", "SCAN 0 COUNT 100"); err != nil {
					t.Errorf("read: %v", err)
				}
				r.m.Versions(0, [][]byte{[]byte("s1")})
				r.m.Stats()
			}
		})
	}
}

// keptSnapshot is a snapshot and its expected bytes.
type keptSnapshot struct {
	*Snapshot
	want []byte
}

// check writes the snapshot out for the last time, and calls between for each chunk.
func (k keptSnapshot) check(t *testing.T, between func()) {
	t.Helper()
	defer k.Release()
	k.SinglePass()
	got := interrupted{between: between}
	if _, err := k.WriteTo(&got); err != nil || !bytes.Equal(got.data, k.want) {
		t.Fatalf("the snapshot at %v differs at byte %d, error %v", k.Position(), difference(got.data, k.want), err)
	}
}

type interrupted struct {
	data    []byte
	between func()
}

func (w *interrupted) Write(b []byte) (int, error) {
	w.between()
	w.data = append(w.data, b...)
	return len(b), nil
}

// While several snapshots are being written, keys on both sides of the write position change, and
// databases are swapped and flushed.
func TestSnapshotWhileItIsWritten(t *testing.T) {
	const keys = 20_000
	r, step := newRig(t), 0
	fill(t, r, keys)
	change := func() {
		for range 20 {
			step++
			key := func(salt int) string { return fmt.Sprintf("key:%012d", (step*7919+salt*104729)%(keys+keys/4)) }
			r.do("SET "+key(0)+" short", "APPEND "+key(1)+" more", "SETRANGE "+key(2)+" 3 x", "DEL "+key(3),
				"PEXPIRE "+key(4)+" 5", "RENAME "+key(5)+" "+key(6), fmt.Sprintf("HSET h%d f%d v", step%50, step))
			r.now++
		}
		switch step / 20 {
		case 30, 32:
			r.do("SWAPDB 0 1")
		case 120:
			r.do("FLUSHALL")
		}
	}
	var kept []keptSnapshot
	for range 6 {
		change()
		want := stream(t, r.m)
		kept = append(kept, keptSnapshot{r.m.Snapshot(), want})
	}
	for _, i := range []int{5, 0, 3, 4, 1, 2} {
		kept[i].check(t, change)
	}
	if step/20 < 120 {
		t.Errorf("only %d rounds of changes", step/20)
	}
}

// A write during a snapshot allocates about the size of the old value, not a page.
func TestWritesDuringSnapshotCopyNoPages(t *testing.T) {
	const keys, writes = 50_000, 1000
	r := newRig(t)
	fill(t, r, keys)
	allocated := func() int {
		return allocatedBy(func() { fill(t, r, writes) }, 1)
	}
	alone := allocated()
	defer r.m.Snapshot().Release()
	if more := (allocated() - alone) / writes; more > 1000 {
		t.Errorf("a write of 100 bytes allocates %d more during a snapshot", more)
	}
}

// fill gives the Machine n keys of 100 bytes.
func fill(tb testing.TB, r *rig, n int) {
	tb.Helper()
	for i := 0; i < n; {
		p := entry.Proposal{}
		for range 1000 {
			p.Commands = append(p.Commands, entry.Command{Args: [][]byte{[]byte("SET"), fmt.Appendf(nil, "key:%012d", i), benchValue}})
			i++
		}
		r.index++
		r.m.Apply(Position{Index: r.index, Term: 1}, &entry.Batch{Version: feature.Newest, Now: r.now, Proposals: []entry.Proposal{p}}, nil)
	}
}

func BenchmarkSnapshot(b *testing.B) {
	r := newRig(b)
	fill(b, r, 1_000_000)
	b.Run("take1M", func(b *testing.B) {
		for b.Loop() {
			r.m.Snapshot()
		}
	})
	b.Run("write1M", func(b *testing.B) {
		for b.Loop() {
			n, err := r.m.Snapshot().WriteTo(io.Discard)
			if err != nil {
				b.Fatal(err)
			}
			b.SetBytes(n)
		}
	})
	b.Run("digest1M", func(b *testing.B) {
		for b.Loop() {
			r.m.Digest()
		}
	})
	data := stream(b, r.m)
	b.Run("restore1M", func(b *testing.B) {
		b.SetBytes(int64(len(data)))
		for b.Loop() {
			if err := New().Restore(bytes.NewReader(data)); err != nil {
				b.Fatal(err)
			}
		}
	})
}
