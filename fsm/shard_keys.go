package fsm

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/move"
)

// How many bytes of garbage are purged. Every replica must use the same numbers.
const (
	// purgePerEntry is twice what a move copies per entry, and at most 4,096 keys.
	purgePerEntry = 512 << 10
	// purgePerVictim takes the place of evicting one key.
	purgePerVictim = 1 << 10
)

// MeasureSlots returns the longest prefix of r whose keys take about limit bytes or less, but at least one
// slot, and its estimated size. It never delays Apply for long.
func (m *Machine) MeasureSlots(r shard.Range, limit int64) (prefix shard.Range, bytes int64) {
	return move.Measure(func(fn func(*keyspace.Space)) {
		m.mu.RLock()
		defer m.mu.RUnlock()
		fn(m.keys)
	}, r, limit)
}

// ExportKeys returns a stream of the keys in r, from all databases. The stream fails after a flush, a restored
// snapshot, or another call of ExportKeys.
func (m *Machine) ExportKeys(r shard.Range) *move.Sender {
	s := m.Shards()
	patches := s != nil && s.Out != nil && s.Out.Slots == r && s.Out.Version >= feature.MoveEdits
	return move.NewSender(func(fn func(*keyspace.Space)) {
		m.mu.Lock()
		defer m.mu.Unlock()
		fn(m.keys)
	}, r, patches)
}

// storeKeys applies a payload of ExportKeys, which may be empty. If in is sealed, it is the last. in must
// not be published yet.
func (a shardApplier) storeKeys(in *shard.Incoming, payload []byte) error {
	if a.m.receiver == nil {
		a.m.receiver = move.NewReceiver(a.m.keys, in.Offset)
	}
	before := a.m.keys.Bytes()
	err := a.m.receiver.Add(payload, in.Sealed)
	if grown := a.m.keys.Bytes() - before; a.version() >= feature.KeptCopies {
		in.Stored = max(in.Stored+grown, 0)
		a.budget.exempt(grown)
	}
	return err
}

// storesKeys reports whether any key of r is stored.
func (a shardApplier) storesKeys(r shard.Range) bool { return keyspace.SlotsOf(a.m.keys).Stores(r) }

// reconcileKeys hides and reveals keys after a change to the sharding state.
func (a shardApplier) reconcileKeys(_, after *shard.State) {
	if after == nil || after.In == nil {
		a.m.receiver = nil
	}
	keyspace.SlotsOf(a.m.keys).Assign(after)
}

// purgeDue reports whether entries should purge garbage. They do not while clients wait for outgoing slots.
func purgeDue(keys *keyspace.Space, s *shard.State) bool {
	return s != nil && keyspace.SlotsOf(keys).HasGarbage() && (s.Out == nil || s.Out.Phase == shard.Copying || len(s.Missing) > 0)
}
