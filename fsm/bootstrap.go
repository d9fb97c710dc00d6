package fsm

import (
	"errors"
	"fmt"
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Bootstrap returns an empty Machine for a new single-member cluster, at the newest cluster version
// and log index 1. Restoring a backup loads keys into this Machine before the Raft log is created.
func Bootstrap(uuid string, member system.Member) (*Machine, error) {
	state, err := system.NewState(uuid, feature.Newest, []system.Member{member}, nil)
	if err != nil {
		return nil, err
	}
	m := New()
	keys := keyspace.New(m.types.Storage(), state.HashKey())
	keys.SetOffline()
	m.replace(keys, state)
	m.publish(Position{Index: 1, Term: 1}, 0, state)
	return m, nil
}

// Inherit gives a Machine from Bootstrap the users and settings of a backup. Call it before loading
// keys, whose encodings depend on the settings. now is in Unix microseconds.
//
// New fencing tokens start at the timestamp now, because the tokens issued after the backup are
// unknown. The timestamp exceeds all of them unless a million were issued per second, and is small
// enough to be exact as a Lua or JavaScript number.
func (m *Machine) Inherit(e rdbfile.Extras, now int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.status.load()
	state, err := e.ApplyTo(before.system)
	if err != nil {
		return err
	}
	m.keys.Configure(state)
	m.replies.Fence(max(e.Fence, uint64(now)))
	m.publish(before.at, before.now, state)
	return nil
}

// Rebootstrap converts the state into that of a new cluster with the given members. Keys, versions,
// users, settings, position and clock are preserved, but every key is rehashed under the new UUID.
// Old node IDs become reusable. Join tokens are dropped; if joining required a token, it still
// does.
func (m *Machine) Rebootstrap(uuid string, members []system.Member) error {
	return m.rebootstrap(uuid, members, false)
}

// RebootstrapAlone is like Rebootstrap, but a group becomes a cluster of its own, which serves all slots and knows no other
// group. It keeps only the keys of the slots that the group holds.
func (m *Machine) RebootstrapAlone(uuid string, members []system.Member) error {
	return m.rebootstrap(uuid, members, true)
}

func (m *Machine) rebootstrap(uuid string, members []system.Member, alone bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.status.load()
	state, err := successorOf(before.system, uuid, members)
	if err != nil {
		return err
	}
	if alone {
		state = state.WithShards(nil)
	}
	keys, old := keyspace.New(m.types.Storage(), state.HashKey()), m.keys.Snapshot()
	old.SelectSlots(before.system.Shards())
	keys.SetCounter(old.Counter())
	keys.LoadWallOffset(old.WallOffset())
	keys.LoadCatalog(old.Catalog().RewindDrops(keyspace.PositionsPerSlot))
	keepUp := m.spillerFor(keys)
	for _, db := range old.Databases() {
		err := old.Each(db, func(it keyspace.Item) (err error) {
			if alone && !old.HasSlot(resp.Slot(it.Key)) { // without a sharding state, nothing would hide the key
				return nil
			}
			keepUp()
			if it.Members != nil {
				it.Members, err = keys.Adopt(it.Members)
			}
			return errors.Join(err, keys.LoadItem(db, it))
		})
		// Creation versions are tracked per hash bucket, and the buckets change with the hash key.
		// Keep only the highest version, which suffices to prevent versions from being reused.
		newest := uint64(0)
		if err == nil {
			err = old.EachCreation(db, func(_ int, version uint64) error { newest = max(newest, version); return nil })
		}
		if err == nil && newest > 0 {
			err = keys.LoadCreation(db, keyspace.WholeDatabase, newest)
		}
		if err != nil {
			return fmt.Errorf("database %d: %w", db, err)
		}
	}
	m.replace(keys, state)
	keys.PurgeGarbage(math.MaxInt) // REINSTATE must not reveal the remains of an old or partial copy
	m.chunks.Clear()
	m.publish(before.at, before.now, state)
	return nil
}

// SkipLostTokens makes new fencing tokens exceed those in lost log entries; see Inherit. now is in Unix
// microseconds. The time of the last entry is used instead if this machine's clock is behind it.
func (m *Machine) SkipLostTokens(now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.status.load(); s.system.Version() >= feature.Dedup {
		m.replies.Fence(uint64(max(now, (s.now+s.wallOffset)*1000)))
	}
}

// successorOf returns the metadata of a new cluster that continues old. It has neither a Promotion nor a
// Timeline, because only the caller knows which duties the new cluster inherits.
func successorOf(old *system.State, uuid string, members []system.Member) (*system.State, error) {
	state, err := system.NewState(uuid, max(old.Version(), feature.First), members, nil)
	if err == nil {
		state, err = state.WithUsers(old.Users())
	}
	if err == nil {
		state, err = state.WithSettings(old.Overrides())
	}
	if err == nil {
		state, err = state.WithImports(old.Imports())
	}
	if _, required := old.Tokens(); err == nil && required {
		state, err = state.WithTokens(nil, true)
	}
	if err != nil {
		return nil, err
	}
	return state.WithShards(old.Shards().AfterRecovery()).WithConfigs(old.Configs().WithoutNodes()), nil
}
