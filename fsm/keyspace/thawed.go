package keyspace

import (
	"bytes"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
)

// ThawedEnds is what a write is assumed to bring back of a value with pages. Changing it requires a new cluster version.
const ThawedEnds = 2 * cold.PageSize

// thawedKeys lists the keys whose values or pages the latest writes have brought back into memory. A Spill cannot run during
// a log entry, so the writer uses the list to spill them itself.
type thawedKeys struct {
	keys          []thawedKey
	recent, total int64 // see Space.Thawed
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
func (s *Space) Thawed() (recent, total int64) { return s.thawed.recent, s.thawed.total }

// ForgetThawed leaves the values that writes have brought back so far to a Spill.
func (s *Space) ForgetThawed() { s.thawed = thawedKeys{total: s.thawed.total} }

// SpillThawed makes the values cold that writes have brought back since ForgetThawed. Only the writer may call it, between
// commands and while the undo log is not active. After an error it may be called again.
func (s *Space) SpillThawed() error {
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
