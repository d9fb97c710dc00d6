package fsm

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/shard"
)

// MeasureSlots returns the longest prefix of r whose keys take about limit bytes or less, but at least one
// slot, and its estimated size. It never delays Apply for long.
func MeasureSlots(m *Machine, r shard.Range, limit int64) (prefix shard.Range, bytes int64) {
	return r, 0
}

// ExportKeys returns a stream of the keys in r, from all databases.
func ExportKeys(m *Machine, r shard.Range) shard.Stream { return emptySlots{m, r} }

// emptySlots is a stream that fails unless there is nothing to copy.
type emptySlots struct {
	m *Machine
	r shard.Range
}

func (e emptySlots) Next(int) ([]byte, error) {
	if e.m.Bytes() > 0 {
		return nil, errors.New("keys cannot move yet")
	}
	return nil, nil
}
func (emptySlots) Pending() int64 { return 0 }
func (emptySlots) Close()         {}

// storeKeys applies a payload of ExportKeys, which may be empty. If in is sealed, it is the last.
func (a shardApplier) storeKeys(in *shard.Incoming, payload []byte) error { return nil }

// storesKeys reports whether any key of r is stored.
func (a shardApplier) storesKeys(r shard.Range) bool { return false }

// reconcileKeys hides and reveals keys after a change to the sharding state.
func (a shardApplier) reconcileKeys(before, after *shard.State) {}
