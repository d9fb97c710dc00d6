package fsm

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
)

// Found returns the empty state of a new cluster with one member, at the newest cluster version and
// the log's first position. It is for a restore, which fills it before there is a log.
func Found(uuid string, founder system.Member) (*Machine, error) {
	state, err := system.NewState(uuid, feature.Newest, []system.Member{founder}, nil)
	if err != nil {
		return nil, err
	}
	m := New()
	keys := keyspace.New(state.HashKey())
	keys.SetOffline()
	m.replace(keys, state)
	m.publish(Position{Index: 1, Term: 1}, 0, state)
	return m, nil
}

// Inherit gives a Machine from Found the users and settings of a backup. It comes before the keys,
// whose forms depend on the settings. now is the time in Unix microseconds.
//
// Nobody knows which fencing numbers were given out after the backup, or by another cluster that
// was made from it. So they go on from now. That is above all of them unless a million a second
// were taken, and still exact as a number of Lua or JavaScript.
func (m *Machine) Inherit(e Extras, now int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.look()
	state, err := e.onto(before.system)
	if err != nil {
		return err
	}
	m.keys.SetLimits(limits(state))
	m.once.Fence(max(e.Fence, uint64(now)))
	m.publish(before.at, before.now, state)
	return nil
}
