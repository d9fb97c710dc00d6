package eviction

import (
	"math/rand/v2"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// These limit the keys that one entry evicts, because all clients wait while it does.
const (
	maxVictims        = 2048
	victimsPerCommand = 2 // so that small keys make room for large ones
)

const (
	// maxForecastShare limits the candidates for an entry's expected growth to maxmemory divided
	// by it. Further down the list they would be worse choices than the keys the entry creates.
	maxForecastShare = 16
	// largeGrowthShare is the divisor of maxmemory from which an entry's growth is large. The next
	// entry then spares the keys that it names, because the keyspace turns over too fast for LRU to
	// tell them apart. Otherwise finding those keys would cost more than it saves.
	largeGrowthShare = 64
)

// Plan returns the memory budget of an entry with these proposals, and the keys to evict, best
// first. The leader calls it for each entry, after it has applied the previous one.
//
// The keys cover the excess over maxmemory and the entry's expected growth. The entry evicts only
// as many as it needs, and defers its remaining commands if it runs out. Below feature.Budgets
// it evicts all of them, so they cover only the excess.
func (e *Evictor) Plan(ps []api.Content) (b api.Budget, victims []fsm.Victim) {
	limit, evicts := e.settings.MaxMemory.Load(), e.policy.Load().evicts
	if limit == 0 {
		e.budget = api.Budget{}
		e.choose(0, 0, nil)
		return b, nil
	}
	size, budgeted := e.machine.Bytes(), e.machine.Version() >= feature.Budgets
	commands := 0
	for i := range ps {
		commands += len(ps[i].Commands)
	}
	var need int64
	if evicts {
		need = size - limit
		if budgeted {
			need += min(e.growth.expect(e.machine.BytesBeforeEviction(), commands), limit/maxForecastShare)
		}
	}
	if e.growth.last < limit/largeGrowthShare {
		ps = nil
	}
	maxKeys := maxVictims + victimsPerCommand*commands
	victims, freed := e.choose(need, maxKeys, ps)
	if len(victims) == 0 && ps != nil && evicts {
		victims, freed = e.choose(size-limit, maxKeys, nil)
	}
	if !budgeted {
		return b, victims
	}
	b = api.Budget{MaxMemory: limit, Threshold: limit, Evicts: evicts}
	if len(victims) > 0 {
		// After maxmemory is lowered, evicting down to it may take minutes. Writes go on meanwhile,
		// and may use half of what each entry frees.
		b.Threshold = max(limit, size-freed/2)
		if e.budget.MaxMemory == limit && e.budget.Evicts {
			b.Threshold = min(b.Threshold, e.budget.Threshold)
		}
	}
	e.budget = b
	return b, victims
}

// choose returns up to maxKeys keys that together take need bytes, and their size. It leaves out
// the keys that the spared proposals name.
func (e *Evictor) choose(need int64, maxKeys int, spared []api.Content) (victims []fsm.Victim, size int64) {
	u := e.uses.Load()
	if need <= 0 && u == nil {
		return nil, 0
	}
	e.machine.Choose(func(c *fsm.Choices) {
		if u != nil {
			u = e.grow(u, c)
		}
		if need > 0 {
			c.Draw = rand.Uint64
			s := selection{Evictor: e, keys: c, policy: e.policy.Load(), uses: u, now: e.now(), need: need, most: maxKeys}
			clear(e.chosen)
			c.Named(spared, func(key fsm.Choice) { e.chosen[key.Version] = true })
			s.run()
			victims, size = s.victims, need-s.need
		}
	})
	return victims, size
}

// forecast predicts how much an entry's commands add to the keyspace. A prediction that is too low
// defers commands to the next entry; one that is too high chooses keys in vain.
type forecast struct {
	total      int64 // fsm.Machine.BytesBeforeEviction before the previous entry
	commands   int   // of the previous entry
	last       int64 // the growth of the last entry that had commands
	perCommand int64
}

// expect returns the predicted growth of the next entry. It follows a rise at once and a fall
// slowly.
func (f *forecast) expect(total int64, commands int) int64 {
	if f.commands > 0 {
		f.last = total - f.total
		f.perCommand = max(f.last/int64(f.commands), f.perCommand*3/4)
	}
	f.total, f.commands = total, commands
	// The last command needs no room, because a command may exceed maxmemory.
	return f.perCommand * int64(max(commands-1, 0)) * 5 / 4
}
