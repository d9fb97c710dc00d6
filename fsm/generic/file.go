package generic

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// FileKeys is the set of snapshot keys to write to an RDB file: the keys that are live at a given
// time. The zero value is empty.
type FileKeys struct {
	// TimedHashes counts the hashes that have expiring fields.
	TimedHashes int
	// FirstTimed lists the first few hashes that have expiring fields.
	FirstTimed []FileKey
	// DropFieldExpiry makes Write omit field expiry times.
	DropFieldExpiry bool
	// EdgeStreams counts the streams that some Redis versions cannot load from an RDB file, because
	// of the length of a field or value (see rdb.IsEdgeItem).
	EdgeStreams int
	// RefStreams counts the streams with state that only Redis 8.8 can hold.
	RefStreams int
	// ByType counts the collections of each type.
	ByType [keyspace.MaxTypes]struct {
		Keys  int
		First FileKey
	}
	// OmitEdgeStreams makes Write skip the streams counted in EdgeStreams; Replay then creates them
	// with commands. Guard makes Write emit a guard key (see rdb.File.Guard).
	OmitEdgeStreams, Guard bool

	keys *keyspace.Snapshot
	now  int64 // log time
	dbs  []fileDB
}

type fileDB struct{ number, keys, expiring int }

// FileKey identifies a key.
type FileKey struct {
	DB  int
	Key string
}

// maxFirstTimed limits the length of FirstTimed, whose keys are listed in a message to the user.
const maxFirstTimed = 5

// CountFileKeys returns the keys that are live at log time now. It scans all keys up front, because an RDB file records
// its version and key counts before the keys themselves. It does not read most cold values, because they use no feature
// that the target of the file could lack.
func CountFileKeys(keys *keyspace.Snapshot, now int64) FileKeys {
	k := FileKeys{keys: keys, now: now}
	for _, db := range keys.Databases() {
		count := fileDB{number: db}
		_ = keys.EachResident(db, func(it keyspace.Item) error {
			if !keys.Exists(it, now) {
				return nil
			}
			count.keys++
			if it.ExpireAt != 0 {
				count.expiring++
			}
			if keyspace.Type(it.Type) != keyspace.String {
				k.countCollection(db, it)
			}
			return nil
		})
		if count.keys > 0 {
			k.dbs = append(k.dbs, count)
		}
	}
	return k
}

func (k *FileKeys) countCollection(db int, it keyspace.Item) {
	of := &k.ByType[it.Type]
	if of.Keys++; of.Keys == 1 {
		of.First = FileKey{db, string(it.Key)}
	}
	needs := k.needs(it)
	if needs&datatype.EdgeItems != 0 {
		k.EdgeStreams++
	}
	if needs&datatype.StreamRefs != 0 {
		k.RefStreams++
	}
	if needs&datatype.FieldExpiry != 0 {
		if k.TimedHashes++; k.TimedHashes <= maxFirstTimed {
			k.FirstTimed = append(k.FirstTimed, FileKey{db, string(it.Key)})
		}
	}
}

// Len returns the number of keys.
func (k *FileKeys) Len() (n int) {
	for _, count := range k.dbs {
		n += count.keys
	}
	return n
}

// Write writes all non-empty databases to f. It stops at the first error, which f records.
func (k *FileKeys) Write(f *rdb.File) {
	guard := k.Guard
	for _, count := range k.dbs {
		db := count.number
		f.Database(db, count.keys, count.expiring)
		if guard {
			f.Guard()
			guard = false
		}
		_ = k.keys.Each(db, func(it keyspace.Item) error { // f records the error
			if k.keys.Exists(it, k.now) && !(k.OmitEdgeStreams && k.needs(it)&datatype.EdgeItems != 0) {
				k.item(f, it)
			}
			return f.Err()
		})
	}
}

func (k *FileKeys) item(f *rdb.File, it keyspace.Item) {
	key := rdb.Key{Name: it.Key, Expires: k.keys.ByWall(it.ExpireAt)}
	switch {
	case it.Members != nil:
		it.Members.(datatype.Value).Save(f, key, k.saving())
	case it.Long.Len() > 0:
		f.Chunked(key, it.Long.Len(), it.Long.Each)
	default:
		f.String(key, it.Value)
	}
}

func (k *FileKeys) saving() datatype.Saving {
	return datatype.Saving{Keys: k.keys, Now: k.now, DropFieldExpiry: k.DropFieldExpiry}
}

func (k *FileKeys) needs(it keyspace.Item) datatype.Needs {
	if value, ok := it.Members.(datatype.Demanding); ok {
		return value.Needs(k.now)
	}
	return 0
}

// Replay emits the commands that create the streams omitted by Write. It buffers one stream at a
// time and stops at the first error from emit.
func (k *FileKeys) Replay(t rdb.Target, emit func(db int, args [][]byte) error) (err error) {
	for i := 0; i < len(k.dbs) && err == nil; i++ {
		db := k.dbs[i].number
		err = k.keys.EachResident(db, func(it keyspace.Item) (failed error) {
			if !k.keys.Exists(it, k.now) || k.needs(it)&datatype.EdgeItems == 0 {
				return nil
			}
			payload := it.Members.(datatype.Replayer).Payload(t, k.saving())
			expires := strconv.AppendInt(nil, k.keys.ByWall(it.ExpireAt), 10)
			_, err := rdb.Replay([][]byte{[]byte("RESTORE"), it.Key, expires, payload, []byte("ABSTTL")}, t, func(args [][]byte) {
				if failed == nil {
					failed = emit(db, args)
				}
			})
			if err != nil {
				return err
			}
			return failed
		})
	}
	return err
}
