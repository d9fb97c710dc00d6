//go:build linux

package logstore

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

// Interleave short appends, long appends and other writes on a zero-filled file. The content must
// be correct through the open file and after reopening.
func TestAppendsReadBack(t *testing.T) {
	t.Parallel()
	t.Run("as the kernel allows", func(t *testing.T) { appendsReadBack(t, uring.OpenQueue()) })
	t.Run("by a worker thread", func(t *testing.T) { appendsReadBack(t, uring.OpenWorker()) })
	t.Run("by ordinary calls", func(t *testing.T) { appendsReadBack(t, nil) })
}

func appendsReadBack(t *testing.T, queue uring.Queue) {
	path := filepath.Join(tmpdir.OnDisk(t), "f")
	f, err := osFS{}.create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const size = 2*maxDirectWrite + 8<<20
	f.(*osFile).queue, f.(*osFile).queueTried = queue, true
	if err := f.fill(size); err != nil {
		t.Fatal(err)
	}
	want := make([]byte, size)
	random := rand.New(rand.NewPCG(1, 2))
	end := segmentStart
	put := func(n int, write func([]byte, int64) error) {
		t.Helper()
		b := make([]byte, n)
		if random.IntN(2) == 0 {
			b = f.buffer(int64(end), n)[:n]
		}
		for i := range b {
			b[i] = byte(random.Uint32()) | 1
		}
		copy(want[end:], b)
		if err := write(b, int64(end)); err != nil {
			t.Fatal(err)
		}
		from, to := end-directBlock, end+n+directBlock
		end += n
		got := make([]byte, to-from)
		if _, err := f.ReadAt(got, int64(from)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want[from:to]) {
			t.Fatalf("after %d bytes at %d the file has wrong content", n, end-n)
		}
	}
	behindItsBack := func(b []byte, at int64) error {
		_, err := f.WriteAt(b, at)
		return err
	}
	for _, n := range []int{8, directBlock - 8, directBlock, directBlock + 8, 1, directBlock - 1, maxDirectWrite, maxDirectWrite + 8, 56} {
		put(n, f.append)
	}
	for range 200 {
		put(1+random.IntN(1<<(3+random.IntN(12))), f.append)
		if random.IntN(10) == 0 {
			put(1+random.IntN(100), behindItsBack)
		}
	}
	if reread, err := os.ReadFile(path); err != nil || !bytes.Equal(reread, want) {
		t.Errorf("wrong content after reopening (%v)", err)
	}
	direct := &f.(*osFile).direct
	t.Logf("past the cache: %v", !direct.disabled && direct.file != nil)
}

// Without O_DIRECT, appends fall back to buffered writes and a sync.
func TestAppendsWithoutDirectIO(t *testing.T) {
	f, err := osFS{}.create(filepath.Join(tmpdir.OnDisk(t), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	f.(*osFile).direct.disabled = true
	for i, s := range []string{"one", "two", "three"} {
		if err := f.append([]byte(s), int64(i*8)); err != nil {
			t.Fatal(err)
		}
	}
	got := make([]byte, 21)
	if _, err := f.ReadAt(got, 0); err != nil || string(got) != "one\x00\x00\x00\x00\x00two\x00\x00\x00\x00\x00three" {
		t.Errorf("got %q, %v", got, err)
	}
}

// Asynchronous writes complete in order and are visible after Sync or Close.
func TestAsyncWritesStayInOrder(t *testing.T) {
	path := filepath.Join(tmpdir.OnDisk(t), "f")
	f, err := osFS{}.create(path)
	check(t, err)
	b := make([]byte, 1)
	for i, end := range []func() error{f.Sync, f.Close} {
		for n := range 100 {
			b[0] = byte(100*i + n)
			check(t, f.writeAsync(b))
			b[0] = 255 // the caller may reuse its buffer
		}
		check(t, end())
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, []byte{byte(100*i + 99)}) {
			t.Errorf("the file has %v, %v", got, err)
		}
	}
}

// fillCounter counts the segments that are zero-filled.
type fillCounter struct {
	osFS
	filled *atomic.Int32
}

type fillCounterFile struct {
	*osFile
	filled *atomic.Int32
}

func (d fillCounter) create(path string) (file, error) {
	f, err := d.osFS.create(path)
	if err != nil || filepath.Base(path) == markerName {
		return f, err
	}
	return fillCounterFile{f.(*osFile), d.filled}, nil
}

func (f fillCounterFile) fill(size int64) error {
	f.filled.Add(1)
	return f.osFile.fill(size)
}

// Segments are not zero-filled while appends are large, and are zero-filled again once appends are
// small.
func TestLargeAppendsNeedNoZeroes(t *testing.T) {
	t.Parallel()
	var filled atomic.Int32
	o := smallSegments()
	o.disk, o.size = fillCounter{filled: &filled}, 4*largeAppend
	path := filepath.Join(tmpdir.OnDisk(t), "log")
	s, err := createSegments(path, "uuid", o)
	check(t, err)
	var sizes []int
	store := func(n, size int) (fills int32) {
		before := filled.Load()
		for range n {
			sizes = append(sizes, size)
			logs := testEntries(uint64(len(sizes)), uint64(len(sizes)))
			logs[0].Data = bytes.Repeat([]byte{byte(len(sizes))}, size)
			check(t, s.StoreLogs(logs))
		}
		return filled.Load() - before
	}
	store(9, largeAppend)
	if fills := store(15, largeAppend); fills > 0 {
		t.Errorf("%d segments for large appends were filled", fills)
	}
	if store(100, largeAppend/4) == 0 {
		t.Error("no segment for smaller appends was filled")
	}
	check(t, s.Close())
	s, err = OpenSegments(path, "uuid")
	check(t, err)
	defer s.Close()
	for i, size := range sizes {
		var l raft.Log
		if err := s.GetLog(uint64(i+1), &l); err != nil || !bytes.Equal(l.Data, bytes.Repeat([]byte{byte(i + 1)}, size)) {
			t.Fatalf("entry %d: %d bytes, %v", i+1, len(l.Data), err)
		}
	}
}

// Full segments release their write buffer and O_DIRECT file but remain readable.
func TestOnlyTheNewestSegmentKeepsABuffer(t *testing.T) {
	o := smallSegments()
	s, _ := newSegments(t, o)
	const entries = 40
	for i := range uint64(entries) {
		logs := testEntries(i+1, i+1)
		logs[0].Data = bytes.Repeat([]byte{byte(i)}, 20<<10)
		check(t, s.StoreLogs(logs))
	}
	kept := 0
	for _, seg := range s.segs {
		if d := &seg.file.(*osFile).direct; d.buf != nil || d.file != nil || seg.file.(*osFile).queue != nil {
			kept++
		}
	}
	if len(s.segs) < 5 || kept > 1 {
		t.Errorf("%d of %d segments keep what only appends need", kept, len(s.segs))
	}
	next := uint64(1)
	check(t, s.Each(0, func(l *raft.Log) error {
		if l.Index != next || !bytes.Equal(l.Data, bytes.Repeat([]byte{byte(next - 1)}, 20<<10)) {
			t.Errorf("entry %d in place of %d, or with other data", l.Index, next)
		}
		next++
		return nil
	}))
	if next != entries+1 {
		t.Errorf("%d entries are there", next-1)
	}
}

// Large appends reuse the previous segment's buffer, whose old contents never reach the file.
func TestDirectBufferIsReused(t *testing.T) {
	const size, segments = 1 << 20, 40
	dir, reused := tmpdir.OnDisk(t), 0
	var last *byte
	for i := range segments {
		f, err := osFS{}.create(filepath.Join(dir, "f"))
		if err != nil {
			t.Fatal(err)
		}
		b := f.buffer(0, size)[:size]
		if &b[0] == last {
			reused++
		}
		last = &b[0]
		copy(b, bytes.Repeat([]byte{0xff}, 2*directBlock))
		if i == segments-1 {
			const at = 100
			got := make([]byte, directBlock)
			if err := f.Truncate(directBlock); err != nil {
				t.Fatal(err)
			}
			if err := f.append([]byte{1}, at); err != nil {
				t.Fatal(err)
			}
			if _, err := f.ReadAt(got, 0); err != nil || got[at] != 1 || bytes.Count(got, []byte{0}) != directBlock-1 {
				t.Errorf("the block holds stale bytes: %x, %v", got, err)
			}
		}
		f.finishAppends()
		f.Close()
	}
	if reused == 0 { // a sync.Pool may drop any buffer
		t.Error("every segment allocated its own buffer")
	}
}
