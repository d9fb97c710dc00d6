package fsm

import (
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
)

// Refound turns the state into that of a new cluster with these members. Keys, versions,
// users, settings, position and clock stay. All keys move, because their positions follow
// from the cluster's UUID. Node ids of the old cluster can be used again. Its join tokens
// are dropped, but if joining needed one, it still does.
func (m *Machine) Refound(uuid string, members []system.Member) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.look()
	state, err := system.NewState(uuid, max(before.system.Version(), feature.First), members, nil)
	if err == nil {
		state, err = state.WithUsers(before.system.Users())
	}
	if err == nil {
		state, err = state.WithSettings(before.system.Changed())
	}
	if err == nil {
		state, err = state.WithImports(before.system.Imports())
	}
	if _, required := before.system.Tokens(); err == nil && required {
		state, err = state.WithTokens(nil, true)
	}
	if err != nil {
		return err
	}
	keys, old := keyspace.New(state.HashKey()), m.keys.Snapshot()
	keys.SetCounter(old.Counter())
	keys.LoadAhead(old.Ahead())
	for _, db := range old.Databases() {
		err := old.Each(db, func(it keyspace.Item) (err error) {
			if it.Members != nil {
				it.Members, err = keys.Adopt(it.Members)
			}
			return errors.Join(err, keys.LoadItem(db, it))
		})
		// The record of where keys were created uses the old positions, so it is lost. It
		// only matters that no version is ever given twice.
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
	m.shelf.Clear()
	m.publish(before.at, before.now, state)
	return nil
}
