package guard

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/base/prng"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// AnyVersion is the version of a watch that never aborts a transaction, and only ties it to the key's slot.
// A transaction needs such a watch if only its reads have keys, because reads are not logged.
const AnyVersion = 1<<64 - 1

// WatchVersion returns the version that WATCH records for a key. It includes the slot's epoch, because each
// group has its own versions, and a key may be created and deleted while another group owns its slot. Epoch 0
// leaves the key's version as it is.
func WatchVersion(keys *keyspace.Space, s *shard.State, w *entry.Watch, now int64) uint64 {
	version := keys.Version(w.DB, w.Key, now)
	if s != nil {
		version ^= prng.Mix(s.Epoch(resp.Slot(w.Key)))
	}
	return version
}

// WatchesUnchanged reports whether every watched key still has the version it had at WATCH.
func WatchesUnchanged(keys *keyspace.Space, s *shard.State, watches []entry.Watch, now int64) bool {
	for i := range watches {
		w := &watches[i]
		if s != nil && w.Version == AnyVersion {
			continue
		}
		if !keys.HasDB(w.DB) || WatchVersion(keys, s, w, now) != w.Version {
			return false
		}
	}
	return true
}
