package session

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/route"
)

// CheckSubscribe returns an error if this node's group would not receive the messages that a subscribe
// command asks for.
func (s *Session) CheckSubscribe(k pubsub.Kind, args [][]byte) error {
	switch err := s.subscriptionError(); {
	case err != nil:
		return err
	case !s.ChecksSlots():
		return nil
	case k != pubsub.Shard && isRetired(s.ShardState()):
		return api.ErrRemoved
	case k != pubsub.Shard, s.Routes():
		return nil
	}
	slot := resp.Slot(args[1])
	for _, channel := range args[2:] {
		if resp.Slot(channel) != slot {
			return s.CrossSlot(s.shared.Catalog.Find(args), resp.ErrCrossSlot)
		}
	}
	_, err := s.AwaitSlot(s.ctx, slot, false)
	return err
}

// recheckSubscription ends a new subscription that notifyOfMoves may have missed, because the sharding
// state changed after CheckSubscribe.
func (s *Session) recheckSubscription(k pubsub.Kind, name []byte) {
	switch state := s.shared.Machine.Shards(); {
	case isRetired(state):
		s.Quit()
	case k == pubsub.Shard && isElsewhere(state, resp.Slot(name)):
		slot := resp.Slot(name)
		s.shared.PubSub.DropShardChannels(func(other int) bool { return other == slot })
	}
}

// placeChannel returns the placement of a message for a shard channel.
func (s *Session) placeChannel(channel []byte) (route.Placement, error) {
	// Messages bypass the log, so nothing would catch one that this node sends to the slot's former group.
	if s.mayLackMoves() {
		if _, err := s.shared.Replicator.FollowerBarrier(s.ctx); err != nil {
			return route.Refuse, err
		}
	}
	return s.AwaitSlot(s.ctx, resp.Slot(channel), true)
}

// mayLackMoves reports whether slots may have left the group without this node knowing. Until a restarted
// node has replayed its log, it may not even know that the cluster is sharded.
func (s *Session) mayLackMoves() bool {
	if !s.shared.Users.CaughtUp() {
		return true
	}
	if !s.ShardState().Sharded() {
		return false
	}
	_, leads, _ := s.shared.Replicator.Leader()
	return !leads
}

// notifyOfMoves notifies the clients that wait for messages about slots that have left this group. It runs
// with the Machine's lock held.
func (sh *Shared) notifyOfMoves(before, after *shard.State) {
	if after == nil {
		return
	}
	stopped := after.Status != shard.Active && (before == nil || before.Status != after.Status)
	if !stopped && before.SameHolders(after) {
		return
	}
	// Caches are flushed at GIVE, which commits before the new owner's first write. A node that does
	// not apply it in time fails its staleness check, and flushes them too.
	if stopped || hasLost(before.Held(), after.Held()) {
		sh.Tracking.FlushAll()
		sh.source.ChangeAll()
	}
	// Subscriptions end at DONE, so that a client that reloads the slot map finds the new owner.
	if stopped || before == nil || hasLost(before.Owners.Of(before.Self), after.Owners) {
		sh.PubSub.DropShardChannels(func(slot int) bool { return isElsewhere(after, slot) })
	}
	if stopped && isRetired(after) {
		go sh.killSubscribers()
	}
}

// killSubscribers makes the subscribers of a removed group reconnect, since no message reaches it.
func (sh *Shared) killSubscribers() {
	for _, s := range sh.Clients.All() {
		if s.Subscribed() {
			s.Kill()
		}
	}
}

// hasLost reports whether any slot of before is missing from after, or has moved in between.
func hasLost(before, after shard.Table) bool { return len(before.Changes(after)) > 0 }

func isElsewhere(s *shard.State, slot int) bool {
	access := s.Access(slot)
	return access == shard.Foreign || access == shard.Unavailable
}

func isRetired(s *shard.State) bool { return s != nil && s.Status == shard.Retired }
