package peer

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

const (
	// A keyspace that changes is sampled every sampleInterval, and whenever it has grown or shrunk by 1/driftDivisor of a
	// member's memory.
	sampleInterval, driftDivisor = 2 * time.Second, 64
	// minDifference is the smallest difference between two sizes that matters.
	minDifference = 8 << 20
)

// Capacities remembers how much data each member can load, whether or not it responds. The zero value is empty. It is
// safe for concurrent use.
type Capacities struct {
	mu   sync.Mutex // guards the fields below
	byID map[string]api.MemberCapacity

	usage        dataUsage
	sampledAt    time.Time // zero before the first sample
	sampledIndex uint64
}

// Adopt records the capacities in all, except for members that are already known.
func (cs *Capacities) Adopt(all map[string]api.MemberCapacity) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, c := range all {
		if _, known := cs.byID[id]; !known {
			cs.setLocked(id, c)
		}
	}
}

// ExpectedFootprint returns the highest Used and Search of any member that is not down. That includes the values that
// this node stored before its restart.
func (cs *Capacities) ExpectedFootprint() (keys, search int64) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.byID {
		if c.Down == 0 {
			keys, search = max(keys, c.Used), max(search, c.Search)
		}
	}
	return keys, search
}

// record replaces what is known about a member by its own report. m may be nil.
func (cs *Capacities) record(id string, m *api.Memory, used int64) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if m == nil || m.MaxData == 0 {
		delete(cs.byID, id)
		return
	}
	c := api.MemberCapacity{Used: used, Search: m.Search, Definitions: m.Definitions}
	hot := m.MaxData
	if m.Tier == nil {
		c.MaxData, c.CacheSize = m.MaxData, m.CacheSize
	} else {
		c.Disk, hot = m.Tier.Disk, hot-m.Tier.Cold
	}
	// An older binary reports no MaxFootprint. Its MaxData excludes the overhead of the data, so add that back.
	c.Footprint = cmp.Or(m.MaxFootprint, int64(float64(hot)*cs.usage.ratio()))
	c.Outgrown = cs.usage.outgrows(c)
	cs.setLocked(id, c)
}

func (cs *Capacities) setLocked(id string, c api.MemberCapacity) {
	if cs.byID == nil {
		cs.byID = make(map[string]api.MemberCapacity)
	}
	cs.byID[id] = c
}

// get returns a member's capacity and the latest sample of the keyspace, whose current size is data.
func (cs *Capacities) get(id string, data int64) (c api.MemberCapacity, usage dataUsage, known bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c, known = cs.byID[id]; cs.sampledAt.IsZero() {
		return c, dataUsage{data: data, whole: data}, known
	}
	return c, cs.usage, known
}

// footprintAt estimates MemberCapacity.Used for this node's keyspace, whose current size is data.
func (cs *Capacities) footprintAt(data int64) int64 {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return int64(float64(data) * cs.usage.ratio())
}

// down returns the members that do not respond.
func (cs *Capacities) down() map[string]api.MemberCapacity {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	all := maps.Clone(cs.byID)
	maps.DeleteFunc(all, func(_ string, c api.MemberCapacity) bool { return c.Down == 0 })
	return all
}

// sampleDue reports whether setUsage should be called, and whether any member has data tiering.
func (cs *Capacities) sampleDue(data int64, index uint64) (due, tiered bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	due = index != cs.sampledIndex && time.Since(cs.sampledAt) >= sampleInterval
	for _, c := range cs.byID {
		due = due || max(data-cs.usage.data, cs.usage.data-data) > c.Footprint/driftDivisor
		tiered = tiered || c.Disk != 0
	}
	return due && len(cs.byID) > 0, tiered && len(cs.byID) > 1
}

func (cs *Capacities) setUsage(u dataUsage, index uint64) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.usage, cs.sampledAt, cs.sampledIndex = u, time.Now(), index
}

// advance forgets former members, adds elapsed to the downtime of those that are down, and returns a copy of the result.
// Downtime is counted instead of read from a clock, so that an outage of the whole cluster does not use up the grace period.
func (cs *Capacities) advance(elapsed time.Duration, isMember, isDown func(id string) bool) map[string]api.MemberCapacity {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, c := range cs.byID {
		if !isMember(id) {
			delete(cs.byID, id)
		} else if isDown(id) {
			c.Down = min(c.Down+elapsed, api.VoterGrace)
			cs.byID[id] = c
		}
	}
	return maps.Clone(cs.byID)
}

// countsFor returns how much longer a member that is down keeps limiting the size of the data. It is 0 for a member
// that already cannot load the data, because rejecting writes would not help that member.
func countsFor(c api.MemberCapacity) time.Duration {
	if c.Outgrown {
		return 0
	}
	return api.VoterGrace - c.Down
}

// similar reports whether the difference between a and b is not worth a write to disk.
func similar(a, b api.MemberCapacity) bool {
	near := func(x, y, slack int64) bool { return max(x-y, y-x) <= max(x/16, slack) }
	return near(a.Footprint, b.Footprint, 0) && near(a.MaxData, b.MaxData, 0) && near(a.Disk, b.Disk, 0) && near(a.Used, b.Used, minDifference) &&
		near(a.Search, b.Search, minDifference/8) && a.Outgrown == b.Outgrown && a.Down/time.Minute == b.Down/time.Minute
}

// dataUsage is an estimate of the memory that the keyspace takes.
type dataUsage struct {
	data          int64 // as maxmemory counts it
	whole, pinned int64 // the footprint with no value cold, and with as many as possible
}

func (u dataUsage) ratio() float64 {
	return max(float64(u.whole)/float64(max(u.data, minDifference)), 1)
}

// on returns the least memory that the keyspace takes on a member.
func (u dataUsage) on(c api.MemberCapacity) int64 {
	if c.Disk != 0 {
		return u.pinned
	}
	return u.whole
}

// outgrows reports whether the keyspace clearly exceeds the member's memory, by more than an error in the estimate.
func (u dataUsage) outgrows(c api.MemberCapacity) bool {
	return u.on(c) > c.Footprint+c.Footprint/8+minDifference
}

// limits returns the limits that keep the keyspace loadable on a member. They are based on the memory overhead of the
// current data rather than on the member's last report, because the member may never have seen this data.
func (u dataUsage) limits(id string, c api.MemberCapacity) api.MemoryLimits {
	const noiseDivisor, cacheMarginDivisor = 50, 25
	// cost is the expected memory per byte of new data. A small keyspace is a poor sample, so its overhead is weighted
	// by how full the member would be.
	cost := 1 + (u.ratio()-1)*min(float64(u.on(c))/float64(max(c.Footprint, 1)), 1)
	room := int64(float64(c.Footprint+c.Footprint/noiseDivisor-u.on(c)) / cost)
	m := api.Memory{Room: room, MaxData: api.LowerLimit(c.MaxData, max(u.data+room, 1)), Definitions: c.Definitions}
	m.CacheSize = api.LowerLimit(c.CacheSize, max(u.data+room-int64(float64(c.Footprint/cacheMarginDivisor)/cost), 1))
	if c.Disk != 0 {
		m.Tier = &api.Tier{Data: u.data, Cold: max(u.data-u.pinned, 0), Disk: c.Disk}
	}
	return m.Limits(id, u.data)
}
