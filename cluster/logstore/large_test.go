//go:build nightly

package logstore

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// On a full tmpfs nothing is lost, and appends resume once space is freed.
func TestSegmentsOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64m")
	if errors.Is(err, syscall.EPERM) {
		t.Fatal("mounting a small disk needs root")
	}
	check(t, err)
	t.Cleanup(func() { check(t, syscall.Unmount(dir, 0)) })
	s, err := Segmented.Create(dir, uuid)
	check(t, err)
	m := &model{}
	for {
		logs := []*raft.Log{{Index: m.last() + 1, Data: make([]byte, 1<<20)}}
		if err = s.StoreLogs(logs); err != nil {
			break
		}
		m.store(logs)
	}
	if !errors.Is(err, ErrNoSpace) || m.last() < 40 {
		t.Errorf("full after %d entries of 1 MiB: %v, want ErrNoSpace", m.last(), err)
	}
	checkModel(t, s, m)
	check(t, s.DeleteRange(1, 30)) // needs some space itself
	m.remove(1, 30)
	logs := []*raft.Log{{Index: m.last() + 1, Data: make([]byte, 1<<20)}}
	check(t, s.StoreLogs(logs))
	m.store(logs)
	s = reopen(t, Segmented, dir, s)
	checkModel(t, s, m)
	check(t, s.Close())
}

func TestStoreKeepsEntries(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, k Kind, dir string, s Store) {
		checkModel(t, s, &model{})
		s = reopen(t, k, dir, s)
		checkModel(t, s, &model{})
		check(t, s.StoreLogs(nil))
		check(t, s.StoreLogs(testEntries(1, 100)))
		large := &raft.Log{Index: 101, Term: 20, Data: make([]byte, 40<<20)}
		check(t, s.StoreLog(large))
		check(t, s.StoreLogs(testEntries(102, 110)))
		m := modelOf(testEntries(1, 100)...)
		m.store([]*raft.Log{large})
		m.store(testEntries(102, 110))
		checkModel(t, s, m)
		s = reopen(t, k, dir, s)
		checkModel(t, s, m)
		check(t, s.Verify(0))
		if n, err := s.Bytes(); err != nil || n < 40<<20 {
			t.Errorf("Bytes: %d, %v", n, err)
		}
		check(t, s.Close())
		r, err := k.Read(dir, uuid)
		check(t, err)
		checkModel(t, r, m)
		check(t, r.Close())
	})
}

func TestStoreDeleteRange(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ min, max uint64 }{
		{1, 1}, {1, 8000}, {1, 9000}, {9000, 9000}, {50, 9000}, {8990, 20000}, {9001, 9009}, {0, 0}, {5, 4}, {1, 1 << 40},
	} {
		eachKind(t, func(t *testing.T, k Kind, dir string, s Store) {
			m := &model{}
			for i := uint64(1); i < 9000; i += 1000 {
				check(t, s.StoreLogs(testEntries(i, i+999)))
				m.store(testEntries(i, i+999))
			}
			check(t, s.DeleteRange(c.min, c.max))
			m.remove(c.min, c.max)
			checkModel(t, s, m)
			s = reopen(t, k, dir, s)
			checkModel(t, s, m)
			other := []*raft.Log{{Index: m.last() + 1, Term: 99, Data: []byte("another leader's")}}
			check(t, s.StoreLogs(other))
			m.store(other)
			s = reopen(t, k, dir, s)
			checkModel(t, s, m)
			check(t, s.Close())
		})
	}
}

// Compaction must free disk space.
func TestSegmentsAreRemoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := Segmented.Create(dir, uuid)
	check(t, err)
	last := uint64(0)
	for range 40 {
		logs := []*raft.Log{{Index: last + 1, Data: make([]byte, 4<<20)}, {Index: last + 2, Data: make([]byte, 4<<20)}}
		check(t, s.StoreLogs(logs))
		last += 2
		check(t, s.DeleteRange(1, last-2))
		if n, err := s.Bytes(); err != nil || n > 4*segmentSize {
			t.Fatalf("%d bytes for 2 entries of 4 MiB, %v", n, err)
		}
	}
	check(t, s.Close())
	size := int64(0)
	for _, name := range names(t, Segmented.Path(dir)) {
		info, err := os.Stat(Segmented.Path(dir) + "/" + name)
		check(t, err)
		size += info.Size()
	}
	if size > 4*segmentSize {
		t.Errorf("%d bytes are left", size)
	}
}

// A snapshot supersedes a follower's uncommitted entries. Wherever the log ends, and even with a
// crash at any step, the follower must need the snapshot only once and then accept the next entry.
// The uncommitted entries must be neither applied nor kept.
func TestSnapshotOverConflictingLog(t *testing.T) {
	t.Parallel()
	for _, kind := range Kinds {
		for _, tt := range []struct {
			name string
			last uint64  // last index of the follower's log, all in staleTerm
			end  EntryID // last entry of the snapshot
		}{
			{"the log ends behind the snapshot", 110, EntryID{105, newTerm}},
			{"it ends where the snapshot does", 105, EntryID{105, newTerm}},
			{"it ends before the snapshot does", 103, EntryID{105, newTerm}},
			{"far behind it: the library would cut the log's head first", 6000, EntryID{105, newTerm}},
			{"the snapshot's last entry is older than what it replaces", 110, EntryID{105, staleTerm - 1}},
		} {
			t.Run(string(kind)+"/"+tt.name, func(t *testing.T) {
				steps := 0
				for died := true; died; steps++ {
					dir := t.TempDir()
					createFollower(t, kind, dir, entries(1, tt.last, staleTerm))
					c := &crash{at: steps}
					f := startFollower(t, kind, dir, c)
					f.install(tt.end, newTerm)
					took := f.append(tt.end, entries(tt.end.Index+1, tt.end.Index+1, newTerm), tt.end.Index)
					f.stop()
					if died = c.died(); !died && !took {
						t.Fatal("the entry after the snapshot was rejected")
					}
					f = startFollower(t, kind, dir, nil)
					if n := f.follow(tt.end); n > 1 {
						t.Errorf("after a crash at step %d the snapshot was sent %d times", steps, n)
					}
					f.stop()
				}
				if steps < 3 {
					t.Errorf("only %d steps", steps)
				}
			})
		}
	}
}

// Delete long prefixes and suffixes. No entry in the range may remain.
func TestDeleteRange(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ min, max, first, last uint64 }{
		{1, 1, 2, 9000}, {1, 8000, 8001, 9000}, {1, 9000, 0, 0}, {9000, 9000, 1, 8999}, {50, 9000, 1, 49}, {8990, 20000, 1, 8989},
	} {
		t.Run(fmt.Sprintf("%d-%d", c.min, c.max), func(t *testing.T) {
			l, path := newLog(t)
			for i := uint64(1); i < 9000; i += 1000 {
				store(t, l, i, i+999)
			}
			if err := l.DeleteRange(c.min, c.max); err != nil {
				t.Fatal(err)
			}
			for pass := range 2 {
				checkBounds(t, l, c.first, c.last)
				for i := c.min; i <= min(c.max, 9000); i++ {
					if err := l.GetLog(i, &raft.Log{}); err != raft.ErrLogNotFound {
						t.Fatalf("pass %d: GetLog(%d) = %v, want not found", pass, i, err)
					}
				}
				if c.last > 0 {
					checkEntries(t, l, c.first, c.last)
				}
				l = reopenLog(t, l, path)
			}
		})
	}
}
