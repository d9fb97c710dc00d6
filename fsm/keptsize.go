package fsm

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
)

// keptCopySizes holds the measured sizes of kept copies, sorted by slot. It is immutable and node-local, so Apply
// must not use it.
type keptCopySizes []keptCopySize

type keptCopySize struct {
	of    shard.KeptCopy
	bytes int64
}

func compareKept(a, b keptCopySize) int { return cmp.Compare(a.of.Slots.First, b.of.Slots.First) }

func (s *keptCopySizes) get(k shard.KeptCopy) (bytes int64, ok bool) {
	if s == nil {
		return 0, false
	}
	if i, ok := slices.BinarySearchFunc(*s, keptCopySize{of: k}, compareKept); ok && (*s)[i].of == k {
		return (*s)[i].bytes, true
	}
	return 0, false
}

// OwnBytes estimates Bytes without arriving keys and kept copies. It never waits for Apply.
func (m *Machine) OwnBytes() int64 {
	bytes := m.Bytes() - m.ArrivingBytes()
	for _, k := range m.Shards().Releasable() {
		bytes -= m.KeptBytes(k)
	}
	return max(bytes, 0)
}

// KeptBytes returns the size of a kept copy as of the last MeasureKept, or k.Bytes if the copy is newer. It never
// waits for Apply.
func (m *Machine) KeptBytes(k shard.KeptCopy) int64 {
	if bytes, ok := m.kept.Load().get(k); ok {
		return bytes
	}
	return k.Bytes
}

// MeasureKept visits the keys of the kept copies that it has not measured yet, or of all copies if again is set. It
// gives up once stopped returns true, and never delays Apply for long.
func (m *Machine) MeasureKept(again bool, stopped func() bool) {
	const keysPerLock = 2048
	var sizes keptCopySizes
	for _, k := range m.Shards().Releasable() {
		bytes, known := m.kept.Load().get(k)
		if again || !known {
			bytes = 0
			for walk := keyspace.NewWalk(k.Slots); !walk.Done(); {
				if stopped() {
					return
				}
				m.mu.RLock()
				bytes += walk.Measure(m.keys, keysPerLock)
				m.mu.RUnlock()
			}
		}
		sizes = append(sizes, keptCopySize{k, bytes})
	}
	slices.SortFunc(sizes, compareKept)
	m.kept.Store(&sizes)
}
