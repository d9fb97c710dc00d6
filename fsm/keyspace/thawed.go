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
	// The first held keys, with heldBytes of recent, wait for the undo log to end.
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

// ForgetThawed leaves the values that writes have brought back so far to a Spill. If the undo log is active, they count
// again once it ends.
func (s *Space) ForgetThawed() {
	if t := &s.thawed; s.log.Active() {
		t.held, t.heldBytes = len(t.keys), t.recent
	} else {
		*t = thawedKeys{total: t.total}
	}
}

// SpillThawed makes the values cold that writes have brought back since ForgetThawed. While the undo log is active it spills
// only pages, because that log is charged for whole values. Only the writer may call it, between commands. After an error
// it may be called again.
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
	if !s.log.Paged { // the log would see the change
		return nil
	}
	pager := s.tier.NewWritingPager()
	pager.Short = true
	for _, k := range s.thawed.keys[s.thawed.held:] {
		pos := s.position(k.key)
		if r, ok := s.db(k.db).keys.Get(pos, k.key); ok && r.Ref != nil && r.Ref.Epoch >= s.attachedEpoch() { // so it needs no clone
			s.open(k.db).spillPages(&spilled{pos: pos, key: k.key}, pager)
		}
	}
	return s.tier.WritePages()
}
