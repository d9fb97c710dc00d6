package fsm

import (
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/system"
)

// promotionGap is how many log indexes a promotion skips. The old cluster has used indexes that its learner
// never saw, and a change feed must not resume from one of them as if it were the new cluster's.
const promotionGap = 1 << 40

// Promotion returns the promotion that created the cluster, or nil.
func (m *Machine) Promotion() *system.Promotion { return m.status.load().system.Promotion() }

// Promote is like Rebootstrap, but records p, skips log indexes and keeps the hash key, so it needs no memory
// for a second copy of the data. It fills in p.Replaces and p.HashID, and adds the notices that the old cluster
// had yet to deliver. hasGroups reports that other groups exist, even if the state does not know of them.
func (m *Machine) Promote(uuid string, members []system.Member, p system.Promotion, hasGroups bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.status.load()
	old := before.system
	if old.Version() < feature.Promotion {
		return errors.New(feature.Unavailable(feature.Promotion, old.Version()))
	}
	state, err := successorOf(old, uuid, members)
	if err != nil {
		return err
	}
	if p.Replaces, p.HashID = old.ClusterID(), old.HashID(); old.Promotion() != nil {
		p.Pending = append(p.Pending[:len(p.Pending):len(p.Pending)], old.Promotion().Pending...)
	}
	if state = state.WithPromotion(&p); hasGroups && state.Shards() == nil {
		state = state.WithShards(old.Shards().MissedGroups(p.Replaces, p.HashID))
	}
	m.replace(m.keys, state)
	m.keys.PurgeGarbage(math.MaxInt) // see Rebootstrap
	m.chunks.Clear()
	m.publish(Position{Index: p.Index + promotionGap, Term: before.at.Term}, before.now, state)
	return nil
}

// Detach moves the state into a new Machine, which has none of m's callbacks, and leaves m without data. It
// returns nil if a snapshot is still open. m must not be used afterwards.
func (m *Machine) Detach() *Machine {
	m.mu.LockDrained()
	defer m.mu.Unlock()
	var next *Machine
	if m.OpenSnapshots() == 0 {
		next = newMachine(m.types, m.commands)
		next.Replace(m)
	}
	m.keys, m.chunks, m.replies = keyspace.New(m.types.Storage(), [16]byte{}), chunk.Buffer{}, new(replycache.Store)
	m.group.Attach(m.keys, nil)
	return next
}
