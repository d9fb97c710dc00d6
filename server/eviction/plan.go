package eviction

import (
	"math/rand/v2"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
)

// Limits on the keys evicted per entry, since eviction stalls all clients.
const (
	maxVictims        = 2048
	victimsPerCommand = 2 // added per command, so that many small keys can be evicted to fit large ones
)

const (
	// The growth forecast is capped at maxmemory/maxForecastDivisor. Beyond that, the chosen keys
	// would be worse to evict than the keys that the entry itself creates.
	maxForecastDivisor = 16
	// If an entry grows the keyspace by maxmemory/largeGrowthDivisor or more, keys turn over too
	// fast for LRU to protect those in use, so the keys that the next entry accesses are excluded
	// from eviction. With less growth, finding those keys is not worth the cost.
	largeGrowthDivisor = 64
)

// Plan returns the memory budget for a log entry with the given proposals, and the keys to evict,
// in eviction order. The leader calls it for each entry. Earlier entries may be in flight, but none
// that has victims.
//
// The victims free enough memory for the excess over maxmemory plus the entry's expected growth.
// The entry evicts only as many as it needs, and defers its remaining commands if it runs out of
// victims. If the cluster version is below feature.Budgets, an entry evicts all its victims, so
// Plan chooses only enough for the excess.
//
// The budget also keeps the keyspace within the members' memory, which takes the place of maxmemory
// if it is the lower limit; see WatchMemory.
func (e *Evictor) Plan(ps []api.Content) (b api.Budget, victims []evict.Victim) {
	e.growForRanking()
	memory, maxMemory := e.memory.Refresh().WithDefinitions(e.machine.Definitions()), e.plusArriving(e.settings.MaxMemory.Load())
	size, version := e.machine.Bytes(), e.machine.Version()
	limit, near := maxMemory, withinReach(memory.Capacity, size, version)
	if cache := e.cacheLimit(memory, size); near {
		limit = api.LowerLimit(limit, cache)
	}
	b = api.Budget{MaxMemory: maxMemory, Threshold: maxMemory}
	previous := e.budget
	e.budget = api.Budget{}
	if limit != 0 && e.policy.Load().evicts {
		var freed int64
		switch victims, freed = e.chooseFor(ps, limit); {
		case len(victims) > 0:
			// After the limit is lowered, eviction may need minutes to catch up. Writes continue
			// meanwhile and may use half of what each entry frees, unless a member is critical.
			threshold := size - freed/2
			if memory.Critical {
				threshold = limit
			} else if previous.Evicts && previous.MaxMemory == maxMemory {
				threshold = min(threshold, previous.Threshold)
			}
			b = api.Budget{MaxMemory: limit, Threshold: max(limit, threshold), Evicts: true}
		case limit == maxMemory && limit <= memory.Capacity, size <= limit && (limit <= memory.Capacity || e.CanEvict()):
			b.Threshold, b.Evicts = limit, true
		}
		e.budget = api.Budget{MaxMemory: maxMemory, Threshold: b.Threshold, Evicts: b.Evicts}
	}
	switch {
	case version < feature.Budgets:
		b = api.Budget{}
	case near:
		b = restrict(b, size, memory.Capacity, len(victims) > 0)
		b.Thaw, b.Definitions = e.thawLimit(memory), memory.Definitions
		if memory.Cold > 0 {
			b.Cold = b.Capacity - max(memory.Capacity-memory.Cold, 1)
		}
		b.Overdrawn = e.overdraft.exhausted(keyspaceLevel{size, b.Capacity, b.Cold, memory.Critical, e.machine.Applied().Term})
	}
	return b, victims
}

// chooseFor returns the victims that keep the keyspace within limit during an entry, and their total size.
func (e *Evictor) chooseFor(ps []api.Content, limit int64) (victims []evict.Victim, freed int64) {
	commands := 0
	for i := range ps {
		commands += len(ps[i].Commands)
	}
	excess := e.machine.Bytes() - limit
	need := excess
	if e.machine.Version() >= feature.Budgets {
		need += min(e.growth.expect(e.machine.BytesBeforeEviction(), commands), limit/maxForecastDivisor)
	}
	if e.growth.last < limit/largeGrowthDivisor {
		ps = nil
	}
	maxKeys := maxVictims + victimsPerCommand*commands
	if victims, freed = e.choose(need, maxKeys, ps); len(victims) == 0 && ps != nil {
		return e.choose(excess, maxKeys, nil)
	}
	return victims, freed
}

// growForRanking makes room for the access statistics of all keys, if the policy needs them.
func (e *Evictor) growForRanking() {
	if e.RanksByAccess() && e.growing.CompareAndSwap(false, true) {
		e.grow()
		e.growing.Store(false)
	}
}

// choose returns up to maxKeys victims, enough to free the needed number of bytes, and their total
// size. It never chooses a key that a proposal in spared accesses.
func (e *Evictor) choose(need int64, maxKeys int, spared []api.Content) (victims []evict.Victim, size int64) {
	if need <= 0 {
		return nil, 0
	}
	e.machine.WithCandidates(func(c *evict.Candidates) {
		c.Draw = rand.Uint64
		s := selection{Evictor: e, keys: c, policy: e.policy.Load(), access: e.access.Load(), now: e.now(), need: need, maxVictims: maxKeys}
		clear(e.chosen)
		c.Named(spared, func(key evict.Candidate) { e.chosen[key.Version] = true })
		s.run()
		victims, size = s.victims, need-s.need
	})
	return victims, size
}

// forecast predicts how much an entry grows the keyspace. An underestimate defers commands to the
// next entry; an overestimate wastes selection work.
type forecast struct {
	total      int64 // fsm.Machine.BytesBeforeEviction before the previous entry
	commands   int   // number of commands in the previous entry
	last       int64 // growth of the last non-empty entry
	perCommand int64
}

// expect returns the predicted growth of the next entry. The estimate rises immediately and decays
// slowly.
func (f *forecast) expect(total int64, commands int) int64 {
	if f.commands > 0 {
		f.last = total - f.total
		f.perCommand = max(f.last/int64(f.commands), f.perCommand*3/4)
	}
	f.total, f.commands = total, commands
	// Do not count the last command, because a single command is allowed to exceed maxmemory.
	return f.perCommand * int64(max(commands-1, 0)) * 5 / 4
}
