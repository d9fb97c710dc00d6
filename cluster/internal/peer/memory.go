package peer

import (
	"math"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// ReportMemory sets what this node reports about its memory.
func (p *Monitor) ReportMemory(m api.Memory) { p.memory.Store(&m) }

// MemoryLimits returns the limits that the other voters impose. Learners and unresponsive members
// do not count, because the cluster must be able to work without them.
func (p *Monitor) MemoryLimits() api.MemoryLimits {
	return p.Liveness.memoryLimits(p.State.OtherVoters())
}

// recordMemory records the limits in a member's response. data is the size of this node's keyspace.
// The member's own size is no base for its capacity, because it may be loading a snapshot.
func (l *Liveness) recordMemory(id string, p Progress, data int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.Memory == nil || p.Diverged || p.Ending {
		delete(l.memory, id)
		return
	}
	if l.memory == nil {
		l.memory = make(map[string]api.MemoryLimits)
	}
	l.memory[id] = p.Memory.Limits(id, data)
}

func (l *Liveness) memoryLimits(ids []string) api.MemoryLimits {
	l.mu.Lock()
	defer l.mu.Unlock()
	limits := api.MemoryLimits{Capacity: math.MaxInt64}
	for _, id := range ids {
		if m, reported := l.memory[id]; reported && time.Since(l.contacts[id].at) < livenessTTL {
			limits = limits.Combine(m)
		}
	}
	return limits
}
