package peer

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// ReportMemory sets what this node reports about its memory.
func (p *Monitor) ReportMemory(m api.Memory) { p.memory.Store(&m) }

// MemoryLimits returns the limits imposed by the other voters, and by the members that are about to become voters. For
// a member that is down or behind, the only limit is that it must be able to load the data. Its momentary free memory
// does not count, because the cluster must be able to work without that member.
func (p *Monitor) MemoryLimits() api.MemoryLimits {
	voters, data := p.State.OtherVoters(), p.Machine.Bytes()
	limits := p.Liveness.memoryLimits(voters)
	for _, s := range p.State.Servers() {
		id := string(s.ID)
		c, usage, known := p.Capacities.get(id, data)
		if !known || id == p.State.ID || countsFor(c) == 0 {
			continue
		}
		if isVoter := slices.Contains(voters, id); isVoter && !p.reportsOn(id, data) || !isVoter && p.isJoining(id) {
			limits = limits.Combine(usage.limits(id, c))
		}
	}
	return limits
}

// reportsOn reports whether the limits that a member reports itself can be used. The report must be recent, and the
// member must be in service and hold at least 7/8 of data, the size of this node's keyspace.
func (p *Monitor) reportsOn(id string, data int64) bool {
	c, recent := p.Liveness.LastContact(id)
	return recent && !c.progress.Diverged && !c.progress.Ending && c.progress.Data >= data-data/8
}

// isJoining reports whether a non-voter responds, and will be promoted once it has caught up.
func (p *Monitor) isJoining(id string) bool {
	return p.Liveness.Alive(id) && slices.ContainsFunc(p.Members(), func(m system.Member) bool { return m.ID == id && !m.Learner })
}

// CheckHolds returns a refusal if the data is too large for a member. It may wait for the running entry.
func (p *Monitor) CheckHolds(id string) error {
	c, _, known := p.Capacities.get(id, 0)
	if !known {
		return nil
	}
	if usage := p.sampleUsage(c.Disk != 0); usage.outgrows(c) {
		return api.Refusef("%s has %d MiB of memory for data, but the data needs about %d MiB; it stays a learner until that changes, unless you use FORCE",
			id, c.Footprint>>20, usage.on(c)>>20)
	}
	return nil
}

// DownVoters describes the limits of the voters that do not respond.
func (p *Monitor) DownVoters() (all []api.DownVoter) {
	data := p.Machine.Bytes()
	own, _, _ := p.Capacities.get(p.State.ID, data)
	for _, id := range p.State.OtherVoters() {
		if c, usage, _ := p.Capacities.get(id, data); c.Down > 0 {
			l := usage.limits(id, c)
			if l.Capacity > data {
				l.Capacity += l.Spill
			}
			smaller := c.Footprint < own.Footprint/4*3 || max(c.Disk, c.Footprint) < own.Disk/4*3
			all = append(all, api.DownVoter{ID: id, Capacity: max(l.Capacity, 0), Smaller: smaller, CountsFor: countsFor(c).Seconds()})
		}
	}
	return all
}

// TrackCapacities keeps p.Capacities current and stores them, until shutdown. It is separate from the polls, because
// sampling the keyspace waits for the running entry.
func (p *Monitor) TrackCapacities() {
	defer p.storeCapacities(0)
	for last := time.Now(); p.Tasks.Ctx.Err() == nil; p.Tasks.AwaitTick(p.State.HasPeers(), pollInterval) {
		elapsed := min(time.Since(last), livenessTTL) // a node that was paused has observed nothing
		last = time.Now()
		p.storeCapacities(elapsed)
		index := p.State.Applied.Index.Load()
		if due, tiered := p.Capacities.sampleDue(p.Machine.Bytes(), index); due {
			p.Capacities.setUsage(p.sampleUsage(tiered), index)
		}
	}
}

// storeCapacities adds this node's own capacity and the elapsed downtime, and stores the result if it has changed much.
func (p *Monitor) storeCapacities(elapsed time.Duration) {
	if len(p.State.Servers()) == 0 {
		return
	}
	if p.State.Applied.Index.Load() >= p.State.Applied.Boot.Load() {
		p.Capacities.record(p.State.ID, p.memory.Load(), p.Capacities.footprintAt(p.Machine.Bytes()))
	}
	all := p.Capacities.advance(elapsed, p.State.InConfig, p.Liveness.failing)
	if !maps.EqualFunc(all, p.Book.Capacities(), similar) && !p.Disk.Low() && !p.Disk.Hung() {
		p.Book.SetCapacities(all)
	}
}

// sampleUsage estimates the memory that the data needs. tiered is set if any member has data tiering.
func (p *Monitor) sampleUsage(tiered bool) dataUsage {
	hot, footprint := p.Machine.Footprint()
	cold := p.Machine.ColdBytes()
	u := dataUsage{data: hot + cold, whole: footprint.Bytes + cold + cold/8} // pages take up to an eighth more
	if tiered {
		u.pinned = int64(float64(footprint.Bytes) * min(float64(p.Machine.PinnedBytes())/float64(max(hot, 1)), 1))
	}
	return u
}

// failing reports whether the last poll of a member has failed.
func (l *Liveness) failing(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.errs[id] != nil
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
