package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/internal/hash"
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
	// OmitEdgeStreams makes Write skip the streams counted in EdgeStreams; Replay then creates them
	// with commands. Guard makes Write emit a guard key (see rdb.File.Guard).
	OmitEdgeStreams, Guard bool

	keys *keyspace.Snapshot
	now  int64 // log time
	dbs  [keyspace.Databases]struct{ keys, expiring int }
}

// FileKey identifies a key.
type FileKey struct {
	DB  int
	Key string
}

// maxFirstTimed limits the length of FirstTimed, whose keys are listed in a message to the user.
const maxFirstTimed = 5

// CountFileKeys returns the keys that are live at log time now. It scans all keys up front, because
// an RDB file records its version and key counts before the keys themselves.
func CountFileKeys(keys *keyspace.Snapshot, now int64) FileKeys {
	k := FileKeys{keys: keys, now: now}
	for db := range k.dbs {
		_ = keys.Each(db, func(it keyspace.Item) error {
			if !keys.Exists(it, now) {
				return nil
			}
			k.dbs[db].keys++
			if it.ExpireAt != 0 {
				k.dbs[db].expiring++
			}
			if isEdgeStream(it) {
				k.EdgeStreams++
			}
			if s, is := it.Members.(keyspace.StreamValue); is && hasRefs(s) {
				k.RefStreams++
			}
			if h, is := it.Members.(keyspace.HashValue); is && k.hasFieldTTL(h) {
				if k.TimedHashes++; k.TimedHashes <= maxFirstTimed {
					k.FirstTimed = append(k.FirstTimed, FileKey{db, string(it.Key)})
				}
			}
			return nil
		})
	}
	return k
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
	for db, count := range k.dbs {
		if count.keys == 0 {
			continue
		}
		f.Database(db, count.keys, count.expiring)
		if guard {
			f.Guard()
			guard = false
		}
		_ = k.keys.Each(db, func(it keyspace.Item) error { // f records the error
			if k.keys.Exists(it, k.now) && !(k.OmitEdgeStreams && isEdgeStream(it)) {
				k.item(f, it)
			}
			return f.Err()
		})
	}
}

func (k *FileKeys) item(f *rdb.File, it keyspace.Item) {
	key := rdb.Key{Name: it.Key, Expires: k.keys.ByWall(it.ExpireAt)}
	switch v := it.Members.(type) {
	case nil:
		if n := it.Long.Len(); n > 0 {
			f.Chunked(key, n, it.Long.Each)
		} else {
			f.String(key, it.Value)
		}
	case keyspace.HashValue:
		k.hash(f, key, v)
	case keyspace.ListValue:
		f.List(key, v.Len(), func(fn func(element []byte) bool) { v.Ascend(0, fn) })
	case keyspace.SetValue:
		f.Set(key, v.Len(), v.Each)
	case keyspace.ZSetValue:
		f.ZSet(key, v.Len(), func(fn func(member []byte, score float64) bool) {
			v.Descend(0, v.Len(), func(member []byte, score float64) bool {
				if math.IsNaN(score) { // possible before feature.ReloadableValues; no server loads NaN
					score = math.Inf(1)
				}
				return fn(member, score)
			})
		})
	case keyspace.StreamValue:
		writeStream(f.Stream(key, v.FilledNodes()), v, k.streamClock())
	default:
		panic("commands: no RDB encoding for type " + v.Type().String())
	}
}

func (k *FileKeys) streamClock() streamClock {
	return streamClock{offset: k.keys.WallOffset(), now: k.now + k.keys.WallOffset()}
}

func (k *FileKeys) hash(f *rdb.File, key rdb.Key, h keyspace.HashValue) {
	if k.DropFieldExpiry || !k.hasFieldTTL(h) {
		f.Hash(key, h.Count(k.now), func(fn func(field, value []byte) bool) {
			h.Each(k.now, func(field hash.Field) bool { return fn(field.Name, field.Value) })
		})
		return
	}
	f.TimedHash(key, h.Count(k.now), func(fn func(field, value []byte, expires int64)) {
		h.Each(k.now, func(field hash.Field) bool {
			fn(field.Name, field.Value, k.keys.ByWall(keyspace.Deadline(field.Expires)))
			return f.Err() == nil
		})
	})
}

// hasFieldTTL reports whether h has a live field with an expiry time.
func (k *FileKeys) hasFieldTTL(h keyspace.HashValue) bool {
	expired := h.Len() - h.Count(k.now)
	return h.Expiring() > expired
}
