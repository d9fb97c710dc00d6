package fsm

import (
	"errors"
	"math"
	"slices"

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

// PendingNotices returns the old members that have yet to acknowledge the notice of a promotion.
func (m *Machine) PendingNotices() []system.OldMember { return m.status.load().system.Pending() }

// Timeline returns the branch points of the cluster's history.
func (m *Machine) Timeline() system.Timeline { return m.status.load().system.Timeline() }

// Timeline is like Machine.Timeline.
func (s *Snapshot) Timeline() system.Timeline { return s.state.System.Timeline() }

// SetTimeline completes Bootstrap, Rebootstrap or Promote, which start without a timeline. It has no effect
// below feature.Timelines.
func (m *Machine) SetTimeline(t system.Timeline) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.status.load()
	m.publish(before.at, before.now, before.system.WithTimeline(t))
}

// AppliedAt returns the wall-clock time of the last applied entry, in Unix milliseconds.
func (m *Machine) AppliedAt() int64 {
	s := m.status.load()
	return s.now + s.wallOffset
}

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
	p.Replaces, p.HashID, p.Pending = old.ClusterID(), old.HashID(), slices.Concat(p.Pending, old.Pending())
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
		next = m.NewEmpty()
		next.Replace(m)
	}
	m.keys, m.chunks, m.replies = keyspace.New(m.types.Storage(), [16]byte{}), chunk.Buffer{}, new(replycache.Store)
	m.group.Attach(m.keys, nil)
	return next
}
