package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// A corrupt pointer to a stale page presents a valid but shorter log, which must be rejected.
func TestShorterLogIsFound(t *testing.T) {
	for _, c := range []struct {
		name string
		edit func(logs, conf *bbolt.Bucket) error
	}{
		{"last entry gone", func(logs, _ *bbolt.Bucket) error { return logs.Delete(indexKey(100)) }},
		{"note spoilt", func(_, conf *bbolt.Bucket) error {
			val := bytes.Clone(conf.Get(keyTail))
			val[5] ^= 4
			return conf.Put(keyTail, val)
		}},
	} {
		l, path := newLog(t)
		store(t, l, 1, 100)
		check(t, l.Close())
		db, err := bbolt.Open(path, 0o600, nil)
		check(t, err)
		check(t, db.Update(func(tx *bbolt.Tx) error { return c.edit(tx.Bucket(bucketLogs), tx.Bucket(bucketConf)) }))
		check(t, db.Close())
		before := content(path)
		for what, open := range map[string]func(string, string) (*BoltLog, error){"open": OpenLog, "read": ReadLog} {
			_, err := open(path, uuid)
			if !errors.Is(err, ErrDamaged) {
				t.Errorf("%s, %s: %v, want ErrDamaged", c.name, what, err)
			}
			checkOneLine(t, err, path)
		}
		if !bytes.Equal(before, content(path)) {
			t.Errorf("%s: opening modified the corrupt file", c.name)
		}
	}
}

// Every write must keep the tail marker up to date.
func TestTailMarkerIsUpdated(t *testing.T) {
	l, path := newLog(t)
	for _, step := range []struct {
		name  string
		do    func() error
		first uint64
		last  uint64
	}{
		{"store", func() error { return l.StoreLogs(testEntries(1, 500)) }, 1, 500},
		{"cut the tail", func() error { return l.DeleteRange(401, 500) }, 1, 400},
		{"cut beyond the tail", func() error { return l.DeleteRange(301, 9000) }, 1, 300},
		{"cut the head", func() error { return l.DeleteRange(1, 200) }, 201, 300},
		{"cut nothing", func() error { return l.DeleteRange(1, 200) }, 201, 300},
		{"cut all", func() error { return l.DeleteRange(201, 300) }, 0, 0},
		{"store behind a gap", func() error { return l.StoreLogs(testEntries(900, 901)) }, 900, 901},
	} {
		check(t, step.do())
		l = reopenLog(t, l, path) // checks the tail marker
		checkBounds(t, l, step.first, step.last)
	}
}

// A page count that is too small hides elements, and must be detected from the page layout.
func TestHiddenElementsAreFound(t *testing.T) {
	t.Parallel()
	l, path := newLog(t)
	store(t, l, 1, 300)
	check(t, l.Close())
	good := content(path)
	pageSize := os.Getpagesize()
	pages := 0
	for at := 2 * pageSize; at+pageSize <= len(good); at += pageSize {
		count := binary.NativeEndian.Uint16(good[at+10:])
		if flags := binary.NativeEndian.Uint16(good[at+8:]); flags != leafPage || count < 2 {
			continue
		}
		bad := bytes.Clone(good)
		binary.NativeEndian.PutUint16(bad[at+10:], count-1)
		check(t, os.WriteFile(path, bad, 0o600))
		pages++
		l, err := OpenLog(path, uuid)
		if err != nil {
			checkOneLine(t, err, path)
			continue
		}
		if err := l.Verify(0); err != nil {
			t.Errorf("page %d: found only by the entries: %v", at/pageSize, err)
		} // otherwise the page is unused
		checkBounds(t, l, 1, 300)
		l.Close()
	}
	if pages < 3 {
		t.Errorf("only %d pages tried", pages)
	}
}

// A plain BoltStore can read our files, and we can read entries that it wrote.
func TestRaftBoltDBReadsOurFiles(t *testing.T) {
	l, path := newLog(t)
	store(t, l, 1, 3)
	check(t, l.Close())
	theirs, err := raftboltdb.New(raftboltdb.Options{Path: path})
	check(t, err)
	var got raft.Log
	check(t, theirs.GetLog(2, &got))
	want := *testEntry(2)
	if got.Extensions = nil; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	fourth := testEntry(4)
	seal(fourth)
	check(t, theirs.DeleteRange(4, 4))
	check(t, theirs.Close())
	db, err := bbolt.Open(path, 0o600, nil)
	check(t, err)
	check(t, db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucketConf).Delete(keyTail) }))
	check(t, db.Close())
	theirs, err = raftboltdb.New(raftboltdb.Options{Path: path})
	check(t, err)
	check(t, theirs.StoreLog(fourth))
	check(t, theirs.Close())
	l, err = OpenLog(path, uuid)
	check(t, err)
	defer l.Close()
	checkEntries(t, l, 1, 4)
}

// A missing snapshot is detected, whether or not older snapshots remain.
func TestMissingSnapshotIsFound(t *testing.T) {
	for _, all := range []bool{false, true} {
		v, path := newVote(t)
		dir := filepath.Join(t.TempDir(), "snapshots")
		s := openSnapshots(t, dir, 2)
		check(t, s.TrackNewest(v))
		writeSnapshot(t, s, 10, noise(100))
		id := writeSnapshot(t, s, 20, noise(100))
		if all {
			check(t, os.RemoveAll(dir))
		} else {
			check(t, os.Remove(s.path(id)))
		}
		v = reopenVote(t, v, path)
		s = openSnapshots(t, dir, 2)
		err := s.TrackNewest(v)
		if !errors.Is(err, ErrMissing) || !strings.Contains(err.Error(), "entry 20") {
			t.Errorf("all gone %t: %v, want ErrMissing", all, err)
		}
		checkOneLine(t, err, dir)
		writeSnapshot(t, s, 30, noise(100)) // a newer snapshot from the leader
		check(t, s.TrackNewest(v))
	}
}

// A read-only open must not modify the file.
func TestReadingChangesNothing(t *testing.T) {
	l, path := newLog(t)
	store(t, l, 1, 50)
	check(t, l.Close())
	before := content(path)
	l, err := ReadLog(path, uuid)
	check(t, err)
	checkEntries(t, l, 1, 50)
	check(t, l.Verify(0))
	if err := l.StoreLog(testEntry(51)); err == nil {
		t.Error("it could be written to")
	}
	check(t, l.Close())
	if !bytes.Equal(before, content(path)) {
		t.Error("it was changed")
	}
}

// Each must skip the gap that InstallSnapshot leaves, however wide it is.
func TestEachSkipsWideGap(t *testing.T) {
	const snapshot = 1 << 50
	l, _ := newLog(t)
	store(t, l, 1, 2)
	store(t, l, snapshot+1, snapshot+2)
	var got []uint64
	check(t, l.Each(snapshot, func(e *raft.Log) error { got = append(got, e.Index); return nil }))
	if want := []uint64{1, 2, snapshot + 1, snapshot + 2}; !reflect.DeepEqual(got, want) {
		t.Errorf("Each visited %v, want %v", got, want)
	}
}

// boltDB relies on an unexported field of raft-boltdb.
func TestBoltDBHandle(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log.db")
	s, err := raftboltdb.NewBoltStore(path)
	check(t, err)
	defer s.Close()
	db, err := boltDB(s)
	check(t, err)
	if got := db.Path(); got != path {
		t.Errorf("boltDB(s).Path() = %q, want %q", got, path)
	}
}

// If raft-boltdb renames the field, only the bolt log stops working. This test must not run in
// parallel, because it changes boltDBField.
func TestOnlyBoltLogNeedsTheHandle(t *testing.T) {
	field := boltDBField
	t.Cleanup(func() { boltDBField = field })
	boltDBField = "renamed"

	v, votePath := newVote(t)
	check(t, v.SetUint64(keyCurrentTerm, 3))
	vote(t, v, 3, "n1")
	checkState(t, reopenVote(t, v, votePath), "term 3, vote 3 n1")

	logPath := filepath.Join(t.TempDir(), "log.db")
	if _, err := CreateLog(logPath, uuid); err == nil || !strings.Contains(err.Error(), "version of raft-boltdb") {
		t.Fatalf("CreateLog: got %v, want an error about raft-boltdb", err)
	}
	boltDBField = field
	l, err := OpenLog(logPath, uuid) // the failure has released the file's lock
	check(t, err)
	check(t, l.Close())
}

// append must write the same bytes as BoltStore.StoreLogs.
func TestAppendMatchesBoltStore(t *testing.T) {
	l, _ := newLog(t)
	stored := func() (val []byte) {
		check(t, l.db.View(func(tx *bbolt.Tx) error {
			val = bytes.Clone(tx.Bucket(bucketLogs).Get(indexKey(3)))
			return nil
		}))
		return val
	}
	entry := testEntry(3)
	entry.AppendedAt = time.Unix(1700000000, 123)
	check(t, l.StoreLog(entry))
	got := stored()
	sealed := *entry
	seal(&sealed)
	check(t, l.file.store.StoreLog(&sealed))
	if want := stored(); !bytes.Equal(got, want) {
		t.Errorf("append wrote %x, BoltStore wrote %x", got, want)
	}
}
