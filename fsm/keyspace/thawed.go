package keyspace

import (
	"bytes"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
)

// thawedKeys lists the keys whose values or pages the latest writes have brought back into memory. A Spill cannot run during
// a log entry, so the writer uses the list to spill them itself.
type thawedKeys struct {
	keys          []thawedKey
	recent, total int64 // see Space.Thawed
	// The first held keys cannot be spilled until the undo log ends. heldBytes is their share of recent.
	held      int
	heldBytes int64
}

type thawedKey struct {
	db  int
	key []byte
}

func (d *database) noteThaw(key []byte, size int) {
	t, n := &d.space.thawed, int64(len(key)+max(size, cold.MinSize))
	t.keys, t.recent, t.total = append(t.keys, thawedKey{d.number, bytes.Clone(key)}), t.recent+n, t.total+n
}

// Thawed returns the bytes that writes have brought back into memory since ForgetThawed, and in total.
func (s *Space) Thawed() (recent, total int64) {
	t := &s.thawed
	if s.log.Active() {
		return t.recent - t.heldBytes, t.total
	}
	return t.recent, t.total
}

// ForgetThawed clears the list of thawed values, which leaves them to a later Spill. While the undo log is active, it
// only sets them aside: Thawed counts them again once the undo log has ended.
func (s *Space) ForgetThawed() {
	if t := &s.thawed; s.log.Active() {
		t.held, t.heldBytes = len(t.keys), t.recent
	} else {
		*t = thawedKeys{total: t.total}
	}
}

// SpillThawed moves to disk the values that writes have brought back into memory since ForgetThawed. While the undo log
// is active it spills only pages, because whole values are already charged to the undo log. Only the writer may call
// SpillThawed, between commands. It may be called again after an error.
func (s *Space) SpillThawed() error {
	if s.log.Active() {
		return s.spillThawedPages()
	}
	p := Spill{MaxVersion: math.MaxUint64, Pages: true, IdleVersion: math.MaxUint64, tier: s.tier}
	for rest := s.thawed.keys; len(rest) > 0; p.buf = p.buf[:0] {
		for size := 0; len(rest) > 0 && size < spillBytes; rest = rest[1:] {
			d, pos := s.db(rest[0].db), s.position(rest[0].key)
			if r, ok := d.keys.Get(pos, rest[0].key); ok {
				size += p.collect(d, pos, r)
			}
		}
		for p.Pending() {
			if err := p.Store(); err != nil {
				return err
			}
			p.Swap(s)
		}
	}
	return s.tier.WritePages()
}

func (s *Space) spillThawedPages() error {
	if !s.log.Paged { // without Paged, the undo log would record the spilling as a change
		return nil
	}
	pager := s.tier.NewWritingPager()
	pager.Short = true
	for _, k := range s.thawed.keys[s.thawed.held:] {
		pos := s.position(k.key)
		// Spill only objects that the unit has already changed or created, because any other would have to be cloned.
		if r, ok := s.db(k.db).keys.Get(pos, k.key); ok && r.Ref != nil && r.Ref.Epoch >= s.attachedEpoch() {
			s.open(k.db).spillPages(&spilled{pos: pos, key: k.key}, pager)
		}
	}
	return s.tier.WritePages()
}
