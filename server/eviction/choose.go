package eviction

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm"
)

// selection chooses the victims of one entry.
type selection struct {
	*Evictor
	keys    *fsm.Choices
	policy  *policy
	uses    *uses
	now     time.Time
	need    int64 // bytes to free
	most    int   // victims
	victims []fsm.Victim
}

// run chooses victims until they free enough. Expired keys that still take memory come first.
func (s *selection) run() {
	if due, ok := s.machine.NextDue(); ok && due <= s.machine.Now() {
		s.soonest(true)
	}
	switch {
	case s.policy.soonest:
		s.soonest(false)
	case s.uses != nil:
		s.leastUsed()
	default:
		s.random()
	}
}

func (s *selection) done() bool { return s.need <= 0 || len(s.victims) >= s.most }

// take chooses a key, unless it is chosen already.
func (s *selection) take(c fsm.Choice) {
	if s.chosen[c.Version] {
		return
	}
	s.chosen[c.Version] = true
	c.Key = bytes.Clone(c.Key)
	s.victims = append(s.victims, c.Victim)
	s.need -= c.Size
}

// soonest chooses the keys that expire first, or only those that have expired.
func (s *selection) soonest(expired bool) {
	for n := 16; !s.done() && n < 4*s.most; n *= 8 {
		var found []fsm.Choice
		for db := range fsm.Databases {
			s.keys.Soonest(db, n, func(c fsm.Choice) {
				if c.Expired || !expired {
					found = append(found, c)
				}
			})
		}
		slices.SortFunc(found, func(a, b fsm.Choice) int { return cmp.Compare(a.Expires, b.Expires) })
		for _, c := range found[:min(n, len(found))] { // the order of later ones may be wrong
			if s.done() {
				return
			}
			s.take(c)
		}
		if len(found) < n {
			return // there are no more
		}
	}
}

// random chooses any keys, from all databases by turns.
func (s *selection) random() {
	for misses := 0; !s.done() && misses < mostMisses; {
		misses++
		for db := range fsm.Databases {
			if s.done() {
				return
			}
			if s.keys.Len(db, s.policy.volatile) > 0 {
				before := len(s.victims)
				s.keys.Sample(db, 1, s.policy.volatile, s.take)
				if len(s.victims) > before {
					misses = 0
				}
			}
		}
	}
}

// mostMisses is how many samples in a row may bring nothing new: then nearly all is chosen.
const mostMisses = 100

// mostSamples is how many keys are looked at for each victim, whatever maxmemory-samples says:
// more would not choose better.
const mostSamples = 64

// leastUsed chooses the keys that were used least, as Redis does: it looks at a few random
// ones for each victim, and remembers the best of those that it did not choose.
func (s *selection) leastUsed() {
	samples := int(min(s.settings.Samples.Load(), mostSamples))
	for misses := 0; !s.done() && misses < mostMisses; {
		for db := range fsm.Databases {
			if s.keys.Len(db, s.policy.volatile) > 0 {
				s.keys.Sample(db, samples, s.policy.volatile, func(c fsm.Choice) {
					if !s.chosen[c.Version] {
						s.pool.offer(c.Victim, s.score(c.Victim))
					}
				})
			}
		}
		if c, ok := s.best(); ok {
			s.take(c)
			misses = 0
		} else {
			misses++
		}
	}
}

func (s *selection) score(v fsm.Victim) uint64 {
	_, _, m, _ := s.uses.find(v.DB, v.Key)
	return s.frequency().score(m, s.uses.ticks(s.now))
}

// best returns the best key of the pool that is still there and was not used since.
func (s *selection) best() (fsm.Choice, bool) {
	for {
		v, score, ok := s.pool.pop()
		if !ok {
			return fsm.Choice{}, false
		}
		c, found := s.keys.Find(v.DB, v.Key)
		if found && !s.chosen[c.Version] && s.score(v) >= score {
			return c, true
		}
	}
}
