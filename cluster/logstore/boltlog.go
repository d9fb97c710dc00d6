package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

const (
	sumSize = 4

	// logMmap is the address space reserved for the file. Growing beyond it requires a remap, which
	// blocks the writer until all readers finish.
	logMmap = 1 << 28
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// BoltLog is a Store backed by raft-boltdb. It adds a CRC32C to each entry, which is verified on
// every read from disk, and caches the newest entries. It is safe for concurrent use.
type BoltLog struct {
	file  *boltFile
	db    *bbolt.DB // the database underlying file, for operations that BoltStore lacks; see bolttail.go
	cache *cache
}

// CreateLog atomically creates an empty log for the given cluster and opens it. It replaces an
// existing empty log and returns ErrHasState for a log with entries.
func CreateLog(path, uuid string) (*BoltLog, error) {
	if err := createFile(path, logFileSpec(uuid)); err != nil {
		return nil, err
	}
	return OpenLog(path, uuid)
}

// OpenLog opens an existing log and checks its page structure; Verify checks the entries. Errors
// wrap ErrMissing, ErrInUse, ErrForeign or ErrDamaged.
func OpenLog(path, uuid string) (*BoltLog, error) {
	return openLog(path, logFileSpec(uuid))
}

// ReadLog is like OpenLog but read-only. It locks out writers until the log is closed.
func ReadLog(path, uuid string) (*BoltLog, error) {
	spec := logFileSpec(uuid)
	spec.readOnly = true
	return openLog(path, spec)
}

func openLog(path string, spec fileSpec) (*BoltLog, error) {
	f, err := openFile(path, spec)
	if err != nil {
		return nil, err
	}
	db, err := boltDB(f.store)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return &BoltLog{file: f, db: db, cache: newCache()}, nil
}

func logFileSpec(uuid string) fileSpec {
	return fileSpec{
		kind: "log", uuid: uuid, mmap: logMmap,
		check: (*boltFile).checkTail,
		hasState: func(f *boltFile) (bool, error) {
			_, last, err := f.bounds()
			return last > 0, err
		},
	}
}

// Close closes the file.
func (l *BoltLog) Close() error { return l.file.Close() }

// Bytes returns the size of the file. It does not shrink when entries are removed.
func (l *BoltLog) Bytes() (int64, error) {
	info, err := os.Stat(l.file.path)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Unused implements Store by counting bbolt's free pages.
func (l *BoltLog) Unused() int64 {
	stats := l.db.Stats()
	return int64(stats.FreePageN+stats.PendingPageN) * int64(os.Getpagesize())
}

// FinishDeletes implements Store. The file keeps its free pages, so there is nothing to wait for.
func (l *BoltLog) FinishDeletes() {}

// FirstIndex returns the first index, or 0 if the log is empty.
func (l *BoltLog) FirstIndex() (uint64, error) {
	first, _, err := l.file.bounds()
	return first, err
}

// LastIndex returns the last index, or 0 if the log is empty.
func (l *BoltLog) LastIndex() (uint64, error) {
	_, last, err := l.file.bounds()
	return last, err
}

// GetLog implements raft.LogStore. It returns an *EntryError if the entry is corrupt.
func (l *BoltLog) GetLog(index uint64, log *raft.Log) error {
	if l.cache.get(index, log) {
		return nil
	}
	return l.load(index, log)
}

// load reads and verifies an entry, bypassing the cache.
func (l *BoltLog) load(index uint64, log *raft.Log) error {
	var stored raft.Log
	err := catchPanic(l.file.path, func() error { return l.file.store.GetLog(index, &stored) })
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if err == nil {
		err = unseal(&stored, index)
	}
	if err != nil {
		return &EntryError{l.file.path, index, errorDetail(err)}
	}
	*log = stored
	return nil
}

// StoreLog implements raft.LogStore.
func (l *BoltLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs durably appends entries. After an error other than ErrNoSpace, they may or may not be
// on disk.
func (l *BoltLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	err := l.file.write(func() error { return l.append(logs) })
	if err == nil {
		l.cache.add(logs)
	}
	return err
}

// deleteBatch is the number of entries compacted per transaction. It keeps the delay for a
// concurrent append to a few milliseconds.
const deleteBatch = 8192

// DeleteRange deletes the entries in the range [from, to]. Compaction of the head runs in batches,
// so a crash may leave it incomplete. Truncation of the tail is atomic, because a partial
// truncation would leave a hole.
func (l *BoltLog) DeleteRange(from, to uint64) error {
	l.cache.remove(from, to)
	first, last, err := l.file.bounds()
	if err != nil {
		return err
	}
	if first == 0 || from > first || to >= last {
		return l.deleteInOneTx(from, to)
	}
	for at := first; at <= to; at += deleteBatch {
		if err := l.deleteInOneTx(at, min(at+deleteBatch-1, to)); err != nil {
			return err
		}
	}
	return nil
}

// deleteInOneTx deletes the entries in the range [from, to] in one transaction.
func (l *BoltLog) deleteInOneTx(from, to uint64) error {
	return l.file.write(func() error {
		last, err := l.file.store.LastIndex() // stable, because write excludes other writers
		if err != nil {
			return err
		}
		if to >= last {
			return l.truncate(from)
		}
		return l.file.store.DeleteRange(from, to)
	})
}

// Verify implements Store by reading every entry from disk.
func (l *BoltLog) Verify(after uint64) error {
	return l.Each(after, func(*raft.Log) error { return nil })
}

// Each implements Store. Entries may be missing up to the snapshot index, after, but not beyond it.
func (l *BoltLog) Each(after uint64, fn func(*raft.Log) error) error {
	first, last, err := l.file.bounds()
	if err != nil {
		return err
	}
	for prev, index := uint64(0), first; prev < last; prev, index = index, index+1 {
		var entry raft.Log
		err := l.load(index, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			if index, err = l.nextIndex(prev); err == nil {
				err = l.load(index, &entry)
			}
		}
		if next := max(prev, after) + 1; index > next || errors.Is(err, raft.ErrLogNotFound) {
			return l.gapError(prev, after, next)
		}
		if err == nil {
			err = fn(&entry)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// gapError returns the error for a missing entry at index next. prev is the last index found, or 0.
func (l *BoltLog) gapError(prev, after, next uint64) error {
	if prev == 0 {
		return errGapAfterSnapshot(l.file.path, after)
	}
	return &EntryError{l.file.path, next, "entry not found"}
}

// Exists reports whether path exists, without following symlinks.
func Exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// seal prepends the entry's checksum to its extensions, which leaves raft-boltdb's format
// unchanged.
func seal(log *raft.Log) {
	sealed := make([]byte, 0, sumSize+len(log.Extensions))
	sealed = binary.LittleEndian.AppendUint32(sealed, entrySum(log))
	log.Extensions = append(sealed, log.Extensions...)
}

// unseal verifies an entry that was stored under index and strips its checksum.
func unseal(log *raft.Log, index uint64) error {
	if log.Index != index {
		return fmt.Errorf("found entry %d instead", log.Index)
	}
	if len(log.Extensions) < sumSize {
		return errors.New("missing checksum")
	}
	sum := binary.LittleEndian.Uint32(log.Extensions)
	log.Extensions = log.Extensions[sumSize:]
	if len(log.Extensions) == 0 {
		log.Extensions = nil
	}
	if sum != entrySum(log) {
		return errors.New("checksum mismatch")
	}
	return nil
}

func entrySum(log *raft.Log) uint32 {
	var head [25]byte
	binary.LittleEndian.PutUint64(head[0:], log.Index)
	binary.LittleEndian.PutUint64(head[8:], log.Term)
	head[16] = byte(log.Type)
	binary.LittleEndian.PutUint64(head[17:], uint64(len(log.Data)))
	sum := crc32.Update(0, castagnoli, head[:])
	sum = crc32.Update(sum, castagnoli, log.Data)
	return crc32.Update(sum, castagnoli, log.Extensions)
}
