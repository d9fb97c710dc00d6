package fsm

import "github.com/raftkv/raftkv/fsm/keyspace"

// While a snapshot or an overtaken read is open, writes preserve the old data for it. That memory differs
// between replicas, so no limit in the log can count it, and whoever watches the node's memory cannot
// release it while Apply holds the lock. Long work therefore checks the heap itself.
const (
	// writesPerCheck is the number of commands of a unit, or of copied pages, between two checks.
	writesPerCheck = 128
	// minHeadroom is the memory that must be free at a check.
	minHeadroom = 2 << 20
)

// ErrAbandoned is returned when writing a snapshot that was given up to free memory.
var ErrAbandoned = keyspace.ErrAbandoned

// relievePressure counts a write. If memory is short, it waits for the overtaken reads and then abandons
// the open snapshots. The caller must hold mu, and must not be in the middle of changing a database's tables.
func (m *Machine) relievePressure() {
	if m.uncheckedWrites++; m.uncheckedWrites < writesPerCheck {
		return
	}
	m.uncheckedWrites = 0
	if m.mu.hasOvertaken() && m.shortOfMemory() {
		m.mu.awaitOvertaken()
	}
	if len(m.abandonable) > 0 && m.shortOfMemory() {
		for _, s := range m.abandonable {
			s.revoke(ErrAbandoned)
			s.state.Keys.Abandon()
		}
		m.abandonable = nil
	}
}

// PaceAllocations calls Pace on the heap, if one is set. It is safe for concurrent use.
func (m *Machine) PaceAllocations() {
	if m.heap != nil {
		m.heap.Pace()
	}
}

// paceDeletion counts a replaced page. A long deletion produces garbage faster than the collector of a full
// node frees it.
func (m *Machine) paceDeletion() {
	if m.shrunkPages++; m.shrunkPages%writesPerCheck == 0 {
		m.PaceAllocations()
	}
}

func (m *Machine) shortOfMemory() bool {
	if m.heap == nil {
		return false
	}
	if !m.heap.Claim(minHeadroom) {
		return true
	}
	m.heap.Unclaim(minHeadroom)
	return false
}
