package logstore

// bbolt's pages have no checksums, so a corrupt pointer to a stale page can present an older,
// shorter log that is otherwise valid. To detect that, the last index is stored under keyTail in
// the same transaction that changes it. BoltStore runs one transaction per call, so the two
// writes that move the tail use its database handle directly. See DESIGN.md.

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// raft-boltdb's buckets.
var (
	bucketLogs = []byte("logs") // big-endian index → raft.Log as msgpack
	bucketConf = []byte("conf")
)

// keyTail is the key in bucketConf for the last index, which is 0 in an empty log.
var keyTail = []byte("raftkv.tail")

// msgpack matches raft-boltdb's encoding, including its legacy time format.
var msgpack = func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{}
	h.TimeNotBuiltin = true
	return h
}()

// boltDBField is the unexported field of BoltStore that holds its database handle. It is a variable
// so that a test can simulate a version of raft-boltdb without the field.
var boltDBField = "conn"

// boltDB returns the database handle of s. Only BoltLog may use it, so that a node with another log
// store does not depend on raft-boltdb's internals.
func boltDB(s *raftboltdb.BoltStore) (*bbolt.DB, error) {
	conn := reflect.ValueOf(s).Elem().FieldByName(boltDBField)
	if !conn.IsValid() || conn.Type() != reflect.TypeFor[*bbolt.DB]() {
		return nil, errors.New("the bolt log store does not support this version of raft-boltdb")
	}
	return (*bbolt.DB)(conn.UnsafePointer()), nil
}

// append stores entries and the new last index in one transaction. It must be called through
// boltFile.write.
func (l *BoltLog) append(entries []*raft.Log) error {
	return l.db.Update(func(tx *bbolt.Tx) error {
		logs := tx.Bucket(bucketLogs)
		for _, entry := range entries {
			sealed := *entry
			seal(&sealed)
			var val []byte
			if err := codec.NewEncoderBytes(&val, msgpack).Encode(&sealed); err != nil {
				return err
			}
			if err := logs.Put(indexKey(entry.Index), val); err != nil {
				return err
			}
		}
		return putTail(tx, keyIndex(logs.Cursor().Last()))
	})
}

// truncate deletes all entries whose index is at least from, and stores the new last index, in one
// transaction. It must be called through boltFile.write.
func (l *BoltLog) truncate(from uint64) error {
	return l.db.Update(func(tx *bbolt.Tx) error {
		c := tx.Bucket(bucketLogs).Cursor()
		if k, _ := c.Seek(indexKey(from)); k == nil {
			return nil
		}
		tail := keyIndex(c.Prev()) // read before deleting, because Cursor.Last hangs if the pages are empty
		for k, _ := c.Seek(indexKey(from)); k != nil; k, _ = c.Next() {
			if err := c.Delete(); err != nil {
				return err
			}
		}
		return putTail(tx, tail)
	})
}

func putTail(tx *bbolt.Tx, last uint64) error {
	return tx.Bucket(bucketConf).Put(keyTail, sealValue(keyTail, indexKey(last)))
}

// checkTail compares the last index with keyTail. The key is absent from files that were never
// appended to or that were written by early releases.
func (f *boltFile) checkTail() error {
	val, err := f.get(keyTail)
	if errors.Is(err, errNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	tail, ok := unsealValue(keyTail, val)
	if !ok || len(tail) != 8 {
		return damaged(f.path, "tail marker checksum mismatch")
	}
	_, last, err := f.bounds()
	if err == nil && !bytes.Equal(tail, indexKey(last)) {
		return damaged(f.path, fmt.Sprintf("log ends at entry %d, expected %d", last, binary.BigEndian.Uint64(tail)))
	}
	return err
}

// nextIndex returns the first stored index after the given one, or 0 if there is none. BoltStore
// has no iterator, and a gap left by InstallSnapshot can be too wide to probe with GetLog.
func (l *BoltLog) nextIndex(after uint64) (next uint64, err error) {
	err = catchPanic(l.file.path, func() error {
		return l.db.View(func(tx *bbolt.Tx) error {
			next = keyIndex(tx.Bucket(bucketLogs).Cursor().Seek(indexKey(after + 1)))
			return nil
		})
	})
	return next, err
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

// keyIndex returns the log index at a cursor position, or 0 past either end.
func keyIndex(key, _ []byte) uint64 {
	if key == nil {
		return 0
	}
	return binary.BigEndian.Uint64(key)
}
