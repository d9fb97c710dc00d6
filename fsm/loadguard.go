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
	// Holes returns the free memory between objects, which new data may be unable to use.
	Holes() int64
	// Exit ends the process after Reserve(n) has failed during a log entry. footprint includes the cold values.
	Exit(n, footprint int64)
}

// Apply reserves growthMemory whenever the keyspace has grown by growthStep.
const growthStep, growthMemory = 512 << 10, 2 << 20

// loadState schedules the calls of a LoadGuard.
type loadState struct {
	guard     LoadGuard // may be nil
	nextCheck int64     // the size of the keyspace above which checkGrowth reserves memory
	nextSpill int64     // the same for the hot data and spillForEntry
}

// SetLoadGuard makes Restore and Apply reserve their memory on g. It must be called before m is used.
func (m *Machine) SetLoadGuard(g LoadGuard) { m.load.guard = g }

func (m *Machine) loadTarget() snapshot.Target {
	return snapshot.Target{Tiering: m.tiering, Scratch: m.scratch, Memory: m.load.guard}
}

// checkGrowth is called between the commands of an entry.
func (m *Machine) checkGrowth() {
	if m.keys.Bytes() > m.load.nextCheck {
		m.reserveForEntry(growthMemory)
	}
}

// relieve implements workmem.Meter.Relieve.
func (m *Machine) relieve(n int64) bool {
	relieved := m.pressure.Relieve(n)
	if m.memory.Limit != nil { // a restart would not repeat a local read
		m.reserveForEntry(n)
	}
	return relieved
}

// reserveForEntry ends the process if the running entry needs n more bytes, and this node is too small for them. Any
// shortage is transient if the data fits, or if the leader has limited the entry to what this node holds.
func (m *Machine) reserveForEntry(n int64) {
	guard, size := m.load.guard, m.keys.Bytes()
	if m.load.nextCheck = size + growthStep; guard == nil || m.applying == nil || guard.Spare() >= n {
		return
	}
	const tolerance = 16 // footprints are estimates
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

// spillForEntry finishes the spilling that is due if memory is nearly exhausted. No leader slows the entries for a node
// that replays its log or catches up.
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
