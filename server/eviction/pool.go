package eviction

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/evict"
)

// pool holds the best eviction candidates seen so far, sorted from worst to best. It persists
// across entries so that good candidates are not lost.
type pool struct {
	n    int
	slot [16]candidate
}

type candidate struct {
	victim evict.Victim // Key is owned by the pool
	score  uint64
}

// offer adds a key if the pool is not full or the key beats the worst candidate.
func (p *pool) offer(v evict.Victim, score uint64) {
	if p.n == len(p.slot) && score <= p.slot[0].score {
		return
	}
	at := 0 // number of worse candidates
	for i := range p.n {
		c := &p.slot[i]
		if c.victim.DB == v.DB && bytes.Equal(c.victim.Key, v.Key) {
			return
		}
		if c.score < score {
			at = i + 1
		}
	}
	if p.n == len(p.slot) {
		spare := p.slot[0].victim.Key
		copy(p.slot[:], p.slot[1:at])
		at--
		p.slot[at].victim.Key = spare
	} else {
		spare := p.slot[p.n].victim.Key
		copy(p.slot[at+1:p.n+1], p.slot[at:p.n])
		p.slot[at].victim.Key = spare
		p.n++
	}
	c := &p.slot[at]
	v.Key = append(c.victim.Key[:0], v.Key...)
	c.victim, c.score = v, score
}

// pop removes and returns the best candidate. Its key is valid until the next offer.
func (p *pool) pop() (v evict.Victim, score uint64, ok bool) {
	if p.n == 0 {
		return v, 0, false
	}
	p.n--
	c := &p.slot[p.n]
	return c.victim, c.score, true
}
