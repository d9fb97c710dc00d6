package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

// A file is truncated in steps and unlinked last.
func TestDeleterTruncatesInSteps(t *testing.T) {
	d := newMemDisk()
	f, err := d.create("a.tmp")
	check(t, err)
	_, err = f.WriteAt(make([]byte, 2500), 0)
	check(t, err)
	var steps []string
	d.before = func(_ int, what string) error {
		size, err := f.Size()
		check(t, err)
		steps = append(steps, what+" "+strings.Repeat("k", int(size)/1000))
		return nil
	}
	del := deleter{disk: d, step: 1000, inline: true, onError: func(err error) { t.Error(err) }}
	del.enqueue("a.tmp", "never there")
	want := []string{"truncate a.tmp kk", "truncate a.tmp k", "remove a.tmp "}
	if !slices.Equal(steps, want) {
		t.Errorf("got %q, want %q", steps, want)
	}
}

// flush deletes the queued files immediately and reports whether there were any.
func TestDeleterFlush(t *testing.T) {
	dir := t.TempDir()
	del := deleter{disk: osFS{}, step: 1, onError: func(err error) { t.Error(err) }}
	if del.flush() {
		t.Error("there was something to remove")
	}
	var paths []string
	for _, name := range []string{"a", "b", "c"} {
		path := filepath.Join(dir, name)
		check(t, os.WriteFile(path, make([]byte, 1<<20), 0o600))
		paths = append(paths, path)
	}
	del.enqueue(paths[:2]...)
	del.enqueue(paths[2])
	if !del.flush() { // in steps of one byte it would take hours
		t.Error("there was nothing to remove")
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	if del.flush() {
		t.Error("there is something to remove still")
	}
}

// A failed removal is reported and does not block the remaining files.
func TestDeleterReportsErrors(t *testing.T) {
	d := newMemDisk()
	broken := errors.New("broken")
	for _, name := range []string{"a", "b"} {
		_, err := d.create(name)
		check(t, err)
	}
	d.before = func(_ int, what string) error {
		if what == "remove a" {
			return broken
		}
		return nil
	}
	told := make(chan error, 3)
	del := deleter{disk: d, step: 1, onError: func(err error) { told <- err }}
	del.enqueue("a", "b")
	del.flush()
	if err := <-told; !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
	if d.inodes["a"] == nil || d.inodes["b"] != nil {
		t.Error("a should be there still, and b not")
	}
}

// A file that cannot be truncated, for example on a full disk, is simply unlinked. That must not be
// reported as an error, which would be fatal.
func TestDeleterIgnoresTruncateError(t *testing.T) {
	d := newMemDisk()
	f, err := d.create("a")
	check(t, err)
	_, err = f.WriteAt(make([]byte, 100), 0)
	check(t, err)
	refused := 0
	d.before = func(_ int, what string) error {
		if what == "truncate a" {
			refused++
			return errFull
		}
		return nil
	}
	del := deleter{disk: d, step: 10, inline: true, onError: func(err error) { t.Error(err) }}
	del.enqueue("a")
	if refused != 1 || d.inodes["a"] != nil {
		t.Errorf("tried %d times to cut it; there still: %v", refused, d.inodes["a"] != nil)
	}
}

// Segments are durably renamed before truncation, so power loss cannot resurrect a partial segment.
func TestSegmentsAreRenamedBeforeTruncation(t *testing.T) {
	d := diskWithLog(t)
	s, err := openSegments(memLog, uuid, memSegments(d))
	check(t, err)
	last := uint64(0)
	for range 20 {
		logs := testEntries(last+1, last+4)
		for _, l := range logs {
			l.Data = make([]byte, 1000)
		}
		check(t, s.StoreLogs(logs))
		last += 4
	}
	cuts := 0
	d.before = func(_ int, what string) error {
		path, cut := strings.CutPrefix(what, "truncate ")
		if !cut {
			return nil
		}
		cuts++
		if d.synced[path] == nil || d.synced[strings.TrimSuffix(path, tmpSuffix)] != nil || !strings.HasSuffix(path, segmentExt+tmpSuffix) {
			t.Errorf("%s is truncated before its new name is durable", path)
		}
		return nil
	}
	check(t, s.DeleteRange(1, last-2))
	if cuts == 0 {
		t.Error("nothing was truncated")
	}
	for name := range d.inodes {
		if strings.HasSuffix(name, tmpSuffix) {
			t.Errorf("%s is left", name)
		}
	}
}

// On a full disk, creating or growing a segment first flushes pending deletions.
func TestFullDiskFlushesDeletions(t *testing.T) {
	t.Run("create", func(t *testing.T) { testFullDiskFlushesDeletions(t, 20<<10) })
	t.Run("grow", func(t *testing.T) { testFullDiskFlushesDeletions(t, 100<<10) })
}

func testFullDiskFlushesDeletions(t *testing.T, entrySize int) {
	o := smallSegments()
	full := &fullDisk{osFS: osFS{}}
	o.disk, o.step = full, 1
	s, _ := newSegments(t, o)
	last := uint64(0)
	add := func() error {
		logs := testEntries(last+1, last+1)
		logs[0].Data = make([]byte, entrySize)
		err := s.StoreLogs(logs)
		if err == nil {
			last++
		}
		return err
	}
	for range 8 {
		check(t, add())
	}
	check(t, s.DeleteRange(1, last-1))
	check(t, s.spare.prepare())
	full.until.Store(s.deleter)
	for range 8 {
		check(t, add())
	}
	if s.deleter.flush() {
		t.Error("old segments are there still")
	}
	var log raft.Log
	check(t, s.GetLog(last, &log))
}

// fullDisk stays full while the deleter has files queued.
type fullDisk struct {
	osFS
	until atomic.Pointer[deleter] // read by the goroutine that prepares segments
}

func (d *fullDisk) isFull() bool {
	until := d.until.Load()
	if until == nil {
		return false
	}
	until.mu.Lock()
	defer until.mu.Unlock()
	return until.worker != nil
}

func (d *fullDisk) create(path string) (file, error) {
	f, err := d.osFS.create(path)
	if err != nil {
		return nil, err
	}
	return fullDiskFile{f, d}, nil
}

type fullDiskFile struct {
	file
	disk *fullDisk
}

func (f fullDiskFile) reserve(size int64) error {
	if f.disk.isFull() {
		return errFull
	}
	return f.file.reserve(size)
}

// A snapshot with an open reader is not truncated.
func TestOpenSnapshotIsNotTruncated(t *testing.T) {
	s := openSnapshots(t, t.TempDir(), 1)
	s.deleter.step = 1 << 10
	content := make([]byte, 3*blockSize)
	first := writeSnapshot(t, s, 1, content)
	_, reader, err := s.Open(first)
	check(t, err)
	for i := range uint64(3) {
		writeSnapshot(t, s, 2+i, content)
	}
	s.deleter.flush()
	var got int
	buf := make([]byte, 1<<16)
	for {
		n, err := reader.Read(buf)
		got += n
		if err != nil {
			break
		}
	}
	check(t, reader.Close())
	if err := reader.Close(); !errors.Is(err, os.ErrClosed) { // a second Close must not unpin again
		t.Errorf("closed twice: %v", err)
	}
	if got != len(content) {
		t.Errorf("read %d bytes of %d", got, len(content))
	}
	if len(s.readers) > 0 {
		t.Errorf("still read: %v", s.readers)
	}
	s.Close()
	if names, err := os.ReadDir(s.dir); err != nil || len(names) != 1 {
		t.Errorf("there are %v, %v; only the newest should be", names, err)
	}
}

// Startup removes snapshots that a crash left partly deleted.
func TestPartlyDeletedSnapshotIsRemovedOnOpen(t *testing.T) {
	dir := t.TempDir()
	s := openSnapshots(t, dir, 1)
	s.deleter.step = 1 // so that deletion cannot finish
	content := make([]byte, 2*blockSize)
	writeSnapshot(t, s, 1, content)
	writeSnapshot(t, s, 2, content)
	left, err := filepath.Glob(filepath.Join(dir, "*"+tmpSuffix))
	if err != nil || len(left) != 1 {
		t.Fatalf("on its way out: %v, %v", left, err)
	}
	again := openSnapshots(t, dir, 1)
	if left, err = filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) != 1 {
		t.Errorf("left: %v, %v", left, err)
	}
	if metas, err := again.List(); err != nil || len(metas) != 1 || metas[0].Index != 2 {
		t.Errorf("got %v, %v", metas, err)
	}
	s.Close()
}
