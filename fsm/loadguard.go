package fsm

import "github.com/raftkv/raftkv/fsm/snapshot"

// ErrNoMemory means that the state is too large for this process.
var ErrNoMemory = snapshot.ErrNoMemory

// A LoadGuard decides whether this node has the memory for data that the cluster has already accepted, and that the node
// therefore cannot refuse. It never changes the effect of an entry.
type LoadGuard interface {
	snapshot.Memory
	// Holds reports whether a node of this size would itself accept a keyspace with the given footprint.
	Holds(footprint int64) bool
	// Holes returns the bytes lost to heap fragmentation: free memory between objects, which new data may be unable to
	// use.
	Holes() int64
	// Exit ends the process after Reserve(n) has failed during a log entry. footprint includes the cold values.
	Exit(n, footprint int64)
}

// Apply reserves growthMemory whenever the keyspace has grown by growthStep.
const growthStep, growthMemory = 512 << 10, 2 << 20

// loadState schedules the calls of a LoadGuard.
type loadState struct {
	guard     LoadGuard // may be nil
	nextCheck int64     // the keyspace size above which checkGrowth reserves memory
	nextSpill int64     // the size of the hot data above which spillForEntry checks memory
}

// SetLoadGuard makes Restore and Apply reserve their memory on g. It must be called before m is used.
func (m *Machine) SetLoadGuard(g LoadGuard) { m.load.guard = g }

func (m *Machine) loadTarget() snapshot.Target {
	return snapshot.Target{Tiering: m.tiering, Scratch: m.scratch, Memory: m.load.guard}
}

// checkGrowth reserves memory if the keyspace has grown by growthStep. It is called between the commands of an entry.
func (m *Machine) checkGrowth() {
	if m.keys.Bytes() > m.load.nextCheck {
		m.reserveForEntry(growthMemory)
	}
}

// relieve implements workmem.Meter.Relieve.
func (m *Machine) relieve(n int64) bool {
	relieved := m.pressure.Relieve(n)
	// Only a logged command may make the process exit. A restart would not repeat a local read.
	if m.memory.Limit != nil {
		m.reserveForEntry(n)
	}
	return relieved
}

// reserveForEntry makes the process exit if the running entry needs n more bytes, and this node is too small for them.
// The process keeps running if the shortage is transient: either the data fits this node, or the leader has limited
// the entry to a capacity that fits.
func (m *Machine) reserveForEntry(n int64) {
	guard, size := m.load.guard, m.keys.Bytes()
	if m.load.nextCheck = size + growthStep; guard == nil || m.applying == nil || guard.Spare() >= n {
		return
	}
	const tolerance = 16 // allow an error of 1/16, because footprints are estimates
	footprint, capacity := m.keys.Footprint().Bytes, m.applying.batch.Budget.Capacity
	allowed := footprint + capacity - size
	if guard.Holds(footprint+n+guard.Holes()) || capacity != 0 && guard.Holds(allowed-allowed/tolerance) {
		m.pressure.Pace()
		return
	}
	if m.pressure.Relieve(n); !guard.Reserve(n) {
		guard.Exit(n, footprint+m.ColdBytes())
	}
}

// spillForEntry spills all values that are due to go cold, if memory is nearly exhausted. A node that replays its log
// or catches up needs this, because no leader throttles the entries for it.
func (m *Machine) spillForEntry() {
	const entryMemory = 2 * growthMemory
	guard, hot := m.load.guard, m.HotBytes()
	if m.load.nextSpill = min(m.load.nextSpill, hot+growthStep); guard == nil || hot <= m.load.nextSpill {
		return
	}
	if !guard.Holds(hot) || guard.Spare() < entryMemory && guard.Crowded(entryMemory) {
		for m.spiller.SetShort(true); m.spiller.Step(); {
			m.pressure.Pace()
		}
	}
	m.load.nextSpill = m.HotBytes() + growthStep
}
