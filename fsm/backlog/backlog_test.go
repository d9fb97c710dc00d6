package backlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
)

func add(w *Writer, key string, size int) {
	w.Add(&Subject{DB: 3, Keys: [][]byte{[]byte(key)}}, [][]byte{[]byte("set"), []byte(key), bytes.Repeat([]byte("v"), size)})
}

// entry writes an entry with one change.
func entry(w *Writer, index uint64, size int) {
	w.Begin(index, 1000)
	add(w, "k", size)
	w.Commit(index)
}

func open(t *testing.T, j *Backlog, from Cursor, o Options) *Reader {
	t.Helper()
	r, err := j.Open(from, o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// drain returns one line per available change.
func drain(t *testing.T, r *Reader) (lines []string) {
	t.Helper()
	for {
		c, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		if c == nil {
			return lines
		}
		args := c.Args(nil)
		lines = append(lines, fmt.Sprintf("%v %s %s %d %v %v", c.Cursor, args[0], c.Keys, bytes.Count(args[2], []byte("v")), c.Begins, c.Ends))
	}
}

func TestChangeRoundTrip(t *testing.T) {
	j, w := New(1<<20, 6, new(sync.Mutex), new(sync.Mutex))
	woken := 0
	r := open(t, j, After(6), Options{Wake: func() { woken++ }})
	w.Begin(7, 1234)
	add(w, "first", 1)
	w.Add(&Subject{DB: 15, Keys: [][]byte{[]byte("a\r\n"), {}}, Type: MaxTypes - 1, Affected: Types(0).With(MaxTypes - 1), Cause: Evicted}, [][]byte{[]byte("del"), []byte("a\r\n"), {}})
	if c, err := r.Next(); c != nil || err != nil {
		t.Fatalf("before the entry is complete: %v, %v", c, err)
	}
	w.Commit(7)
	w.Commit(9)
	first, _ := r.Next()
	length := len(first.RESP)
	c, _ := r.Next()
	got := fmt.Sprintf("%v %d %d %q %v %#x %v %q %q", c.Cursor, c.Time, c.DB, c.Keys, c.Type, c.Affected, c.Cause, c.RESP, c.Args(nil))
	if want := `{7 1} 1234 15 ["a\r\n" ""] 31 0x80000000 evicted "*3\r\n$3\r\nDEL\r\n$3\r\na\r\n\r\n$0\r\n\r\n" ["DEL" "a\r\n" ""]`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if c.Offset != int64(length) || r.Seen() != 6 {
		t.Errorf("offset %d after %d bytes, seen %d", c.Offset, length, r.Seen())
	}
	if c, _ := r.Next(); c != nil || r.Seen() != 9 || woken != 2 || r.Offset() != j.Stats().Offset {
		t.Errorf("at the end: %v, seen %d, woken %d times, offset %d", c, r.Seen(), woken, r.Offset())
	}
}

// TestAgainstModel writes, groups and undoes changes of all sizes. A reader from any cursor must
// match a plain list.
func TestAgainstModel(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	const size = 8 * chunkSize
	j, w := New(size, 0, new(sync.Mutex), new(sync.Mutex))
	var want []string
	var cursors []Cursor
	for index := uint64(1); index < 1500; index++ {
		w.Begin(index, 0)
		place := uint32(0)
		for range rnd.IntN(3) {
			mark, n, undo := w.Mark(), 1+rnd.IntN(3), rnd.IntN(4) == 0
			for i := range n {
				length := rnd.IntN(1 << rnd.IntN(18))
				if rnd.IntN(8) == 0 { // so that it ends at the end of a chunk, or near it
					length = max(0, len(w.free)-75+rnd.IntN(6))
				}
				if add(w, "k", length); !undo {
					cursors = append(cursors, Cursor{index, place})
					want = append(want, fmt.Sprintf("%v SET [k] %d %v %v", Cursor{index, place}, length, n > 1 && i == 0, n > 1 && i == n-1))
					place++
				}
			}
			if undo {
				w.Undo(mark)
			}
			w.Join(mark)
		}
		w.Commit(index)
		s := j.Stats()
		if s.Bytes > size || s.Applied != index {
			t.Fatalf("entry %d: %+v", index, s)
		}
		if len(want) == 0 {
			continue
		}
		from := max(0, len(want)-1-rnd.IntN(30))
		r, err := j.Open(cursors[from], Options{})
		if gone, is := errors.AsType[*GoneError](err); is != (cursors[from].Compare(s.Oldest) < 0) || is && gone.Oldest != s.Oldest {
			t.Fatalf("from %v with the oldest %v: %v", cursors[from], s.Oldest, err)
		} else if is {
			continue
		}
		if got, want := strings.Join(drain(t, r), "\n"), strings.Join(want[from:], "\n"); got != want {
			t.Fatalf("got\n%s\nwant\n%s", got, want)
		}
		r.Close()
	}
}

func TestUnreadChangesAreRetained(t *testing.T) {
	const size = 4 * chunkSize
	j, w := New(size, 0, new(sync.Mutex), new(sync.Mutex))
	woken := false
	patient, short := open(t, j, After(0), Options{}), open(t, j, After(0), Options{MaxLag: 1 << 20, Wake: func() { woken = true }})
	entry(w, 1, 500_000)
	woken = false
	w.Begin(2, 0)
	add(w, "k", 100<<20)
	if _, err := short.Next(); !errors.Is(err, ErrBehind) || !woken {
		t.Errorf("past its limit: %v, woken %v", err, woken)
	}
	w.Commit(2)
	if patient.Unread() < 100<<20 {
		t.Errorf("%d bytes are unread", patient.Unread())
	}
	if got := drain(t, patient); len(got) != 2 || got[1] != "{2 0} SET [k] 104857600 false false" {
		t.Errorf("got %q", got)
	}
	if s := j.Stats(); s.Bytes > size || s.Readers != 1 || cap(patient.buf) > chunkSize {
		t.Errorf("after all was read: %+v, and a buffer of %d bytes", s, cap(patient.buf))
	}
	entry(w, 3, 1<<20)
	patient.Close()
	if _, err := patient.Next(); !errors.Is(err, ErrClosed) || j.Stats().Bytes > size {
		t.Errorf("after Close: %v, %+v", err, j.Stats())
	}
}

// Without sharing, 80 readers of a 100 MB value would use 8 GB.
func TestReadersShareALargeChange(t *testing.T) {
	j, w := New(1<<20, 0, new(sync.Mutex), new(sync.Mutex))
	readers := make([]*Reader, 8)
	for i := range readers {
		readers[i] = open(t, j, After(0), Options{})
	}
	for i, size := range []int{3 << 20, 3 << 20, 5} {
		entry(w, uint64(i+1), size)
	}
	changes := make([]*Change, len(readers))
	var all sync.WaitGroup
	for i, r := range readers {
		all.Go(func() { changes[i], _ = r.Next() })
	}
	all.Wait()
	for i, c := range changes {
		if &c.RESP[0] != &changes[0].RESP[0] {
			t.Fatalf("reader %d has a copy of its own", i)
		}
	}
	stalled := changes[0]
	before := bytes.Clone(stalled.RESP)
	for _, r := range readers[1:] {
		if got := fmt.Sprint(drain(t, r)); got != "[{2 0} SET [k] 3145728 false false {3 0} SET [k] 5 false false]" || r.large.bytes != nil {
			t.Errorf("then %s, and %d bytes are held", got, len(r.large.bytes))
		}
	}
	if stalled.Cursor.Index != 1 || !bytes.Equal(stalled.RESP, before) {
		t.Error("the others have overwritten the change of a reader that stalls")
	}
}

func TestGaps(t *testing.T) {
	j, w := New(4*chunkSize, 0, new(sync.Mutex), new(sync.Mutex))
	entry(w, 1, 10)
	entry(w, 2, 1<<20)
	if s := j.Stats(); s.Oldest != After(2) || s.Bytes != 0 {
		t.Errorf("after an entry that is larger than the backlog: %+v", s)
	}
	r := open(t, j, After(2), Options{})
	w.Reset(50)
	_, err := r.Next()
	if gone, is := errors.AsType[*GoneError](err); !is || gone.Oldest != After(50) {
		t.Errorf("after a snapshot: %v", err)
	}
	early := open(t, j, After(51), Options{})
	entry(w, 51, 1)
	entry(w, 52, 2)
	if got := drain(t, early); len(got) != 1 || got[0] != "{52 0} SET [k] 2 false false" {
		t.Errorf("from a cursor that was yet to come: %q", got)
	}
	if _, err := (*Backlog)(nil).Open(After(0), Options{}); !errors.Is(err, ErrOff) {
		t.Errorf("without a backlog: %v", err)
	}
}

func TestFullBacklogDoesNotAllocate(t *testing.T) {
	_, w := New(1<<20, 0, new(sync.Mutex), new(sync.Mutex))
	s, args, index := &Subject{Keys: [][]byte{[]byte("k")}}, [][]byte{[]byte("SET"), []byte("k"), make([]byte, 1000)}, uint64(0)
	write := func() {
		index++
		w.Begin(index, 0)
		for range 100 {
			w.Add(s, args)
		}
		w.Commit(index)
	}
	for range 20 {
		write()
	}
	if n := testing.AllocsPerRun(100, write); n != 0 {
		t.Errorf("%v allocations for an entry", n)
	}
}

func TestConcurrentReadAndWrite(t *testing.T) {
	const entries = 5000
	j, w := New(0, 0, new(sync.Mutex), new(sync.Mutex))
	r := open(t, j, After(0), Options{})
	go func() {
		for index := range uint64(entries) {
			entry(w, index+1, int(index))
		}
	}()
	for n := 0; n < entries; runtime.Gosched() {
		for _, line := range drain(t, r) {
			if want := fmt.Sprintf("{%d 0} SET [k] %d false false", n+1, n); line != want {
				t.Fatalf("got %s, want %s", line, want)
			}
			n++
		}
	}
}

func TestSlowReaderNeedsMemory(t *testing.T) {
	const size, memory = 1 << 20, 8 << 20
	j, w := New(size, 0, new(sync.Mutex), new(sync.Mutex))
	w.HasRoom = func(n int64) bool { return j.Stats().Bytes+n <= memory }
	r := open(t, j, After(0), Options{})
	w.Begin(1, 1000)
	for range 200 {
		add(w, "k", 100<<10)
		if used := j.Stats().Bytes; used > memory || used < memory/2 && r.Err() != nil {
			t.Fatalf("the backlog has %d bytes, and the reader's error is %v", used, r.Err())
		}
	}
	if w.Commit(1); !errors.Is(r.Err(), ErrBehind) || j.Stats().Bytes > size {
		t.Errorf("got %v and %d bytes, want ErrBehind", r.Err(), j.Stats().Bytes)
	}
}
