package eviction

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/evict"
)

// selection chooses the keys to evict (the victims) for one log entry.
type selection struct {
	*Evictor
	keys       *evict.Candidates
	policy     *policy
	access     *accessTable
	now        time.Time
	need       int64 // bytes to free
	maxVictims int
	victims    []evict.Victim
}

// run chooses victims until they free enough memory, starting with expired keys.
func (s *selection) run() {
	if due, ok := s.machine.NextDue(); ok && due <= s.machine.Now() {
		s.chooseByExpiry(true)
	}
	switch {
	case s.policy.ttl:
		s.chooseByExpiry(false)
	case s.policy.ranks(), s.policy.lrm:
		s.chooseLeastUsed()
	default:
		s.chooseRandom()
	}
}

func (s *selection) done() bool { return s.need <= 0 || len(s.victims) >= s.maxVictims }

// take adds a key to the victims unless it is already chosen.
func (s *selection) take(c evict.Candidate) {
	if s.chosen[c.Version] {
		return
	}
	s.chosen[c.Version] = true
	c.Key = bytes.Clone(c.Key)
	s.victims = append(s.victims, c.Victim)
	s.need -= c.Size
}

// chooseByExpiry chooses keys in expiry order. If expired is set, it takes only keys that have already
// expired.
func (s *selection) chooseByExpiry(expired bool) {
	for n := 16; !s.done() && n < 4*s.maxVictims; n *= 8 {
		var found []evict.Candidate
		for db := range s.keys.EachDB {
			s.keys.Soonest(db, n, func(c evict.Candidate) {
				if c.Expired || !expired {
					found = append(found, c)
				}
			})
		}
		slices.SortFunc(found, func(a, b evict.Candidate) int { return cmp.Compare(a.Expires, b.Expires) })
		for _, c := range found[:min(n, len(found))] { // beyond the first n, keys from some database may be missing
			if s.done() {
				return
			}
			s.take(c)
		}
		if len(found) < n {
			return // no keys left
		}
	}
}

// chooseRandom chooses random keys, round-robin across databases.
func (s *selection) chooseRandom() {
	for misses := 0; !s.done() && misses < maxMisses; {
		misses++
		for db := range s.keys.EachDB {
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

// maxMisses limits consecutive sampling rounds that find no new victim. At the limit, nearly all
// keys are assumed to have been chosen already.
const maxMisses = 100

// maxSamples caps maxmemory-samples; larger samples do not improve the choice.
const maxSamples = 64

// chooseLeastUsed approximates LRU, LFU or LRM as Redis does: it samples a few keys per victim and keeps
// the best candidates in a pool.
func (s *selection) chooseLeastUsed() {
	samples := int(min(s.settings.Samples.Load(), maxSamples))
	for misses := 0; !s.done() && misses < maxMisses; {
		for db := range s.keys.EachDB {
			if s.keys.Len(db, s.policy.volatile) > 0 {
				s.keys.Sample(db, samples, s.policy.volatile, func(c evict.Candidate) {
					if !s.chosen[c.Version] {
						s.pool.offer(c.Victim, s.score(c.Victim))
					}
				})
			}
		}
		if c, ok := s.popBest(); ok {
			s.take(c)
			misses = 0
		} else {
			misses++
		}
	}
}

func (s *selection) score(v evict.Victim) uint64 {
	if s.policy.lrm {
		return s.scoreByModification(v)
	}
	return s.scorer().score(s.recordOf(s.access, v, s.now), s.ticks(s.now))
}

// popBest pops the best pooled key that still exists and has not been accessed since it was sampled.
func (s *selection) popBest() (evict.Candidate, bool) {
	for {
		v, score, ok := s.pool.pop()
		if !ok {
			return evict.Candidate{}, false
		}
		c, found := s.keys.Find(v.DB, v.Key)
		if found && !s.chosen[c.Version] && s.score(c.Victim) >= score {
			return c, true
		}
	}
}
