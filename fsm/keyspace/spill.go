package keyspace

import (
	"bytes"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// A Spill is one pass over the keys of a Space with tiering. It makes old values cold, and copies cold values out of
// files that are mostly unused. Each step is Collect, Store, Swap and Finish. Writes between steps may make it miss keys.
//
// The pass follows the order of the tables, so a snapshot reads what it has written sequentially.
type Spill struct {
	// MaxVersion selects the hot values that go cold: those that were last written at or before it.
	MaxVersion uint64
	// Pages makes the middle of every Paged value go cold. The ends follow if it was last written at or before IdleVersion.
	Pages       bool
	IdleVersion uint64
	// Keep, if set, selects values that stay in memory.
	Keep Selector
	// Evacuate holds the files whose values and pages are copied.
	Evacuate cold.Usage

	tier  *cold.Store // of the Space that the pass belongs to
	db    int         // the number of the next database
	pos   uint64      // the next position in it
	batch []spilled
	paged []spilled // the keys whose pages Swap has yet to make
	scan  func(cold.Ref) []byte
	buf   []byte // holds the batch's keys and values
}

// A Selector reports whether it selects a hot key of a database. The caller may only read s.
type Selector func(s *Space, db int, e Entry) bool

// selects calls f for a record. A nil Selector selects nothing.
func (f Selector) selects(d *database, r dict.Record) bool {
	return f != nil && f(d.space, d.number, d.space.entryOf(r))
}

// spilled is a value between Collect and Swap.
type spilled struct {
	db      int
	pos     uint64
	key     []byte
	version uint64
	from    cold.Ref // if it is cold already
	stored  []byte
	to      cold.Ref
}

// The work of one step.
const (
	spillBytes  = 1 << 20
	spillVisits = 4096
	keptDivisor = 4         // a kept value counts as 1/4 of its size, because a Selector does not copy it
	pagingBytes = 256 << 10 // less, because pages are encoded under the write lock
)

// Collect copies the next values, and reports whether keys remain after them. It only reads s.
func (p *Spill) Collect(s *Space) (more bool) {
	if p.tier != nil && p.tier != s.tier {
		p.paged = nil
		return false
	}
	if p.tier, p.batch = s.tier, p.batch[:0]; len(p.paged) > 0 {
		return true
	}
	size, visits := 0, 0
	p.buf = p.buf[:0]
	for i, _ := s.search(p.db); i < len(s.dbs); i++ {
		d := s.dbs[i]
		if d.number != p.db {
			p.db, p.pos = d.number, 0
		}
		d.keys.Ascend(p.pos, func(pos uint64, r dict.Record) bool {
			if more = pos >= p.pos && (size >= spillBytes || visits >= spillVisits); more {
				return false
			}
			p.pos, visits = pos+1, visits+1
			size += p.collect(d, pos, r)
			return true
		})
		if more {
			return true
		}
	}
	p.db = math.MaxInt
	return false
}

// collect adds a record to the batch if it is due, and returns the bytes that it has processed.
func (p *Spill) collect(d *database, pos uint64, r dict.Record) int {
	v := spilled{db: d.number, pos: pos, version: versionOf(r.Data)}
	switch from, stubbed := coldRef(r.Data, r.Ref); {
	case stubbed && p.Evacuate[from.File] > 0:
		v.from = from
	case stubbed:
		return 0
	case v.version > p.MaxVersion || !d.canSpill(r):
		p.collectPaged(v, r)
		return 0
	case p.Keep.selects(d, r):
		return d.space.entryOf(r).Size() / keptDivisor
	case r.Ref == nil && typeOf(r.Data) == String:
		v.stored = p.keep(r.Data[headSize(r.Data):])
	case r.Ref == nil:
		v.stored = d.space.storedForm(r.Data, nil)
	default:
		start := len(p.buf)
		p.buf = encodeObject(p.buf, valueOf(r.Ref))
		v.stored = p.buf[start:]
	}
	v.key = p.keep(r.Key)
	p.batch = append(p.batch, v)
	return len(v.stored) + int(v.from.Len)
}

// keep returns a copy of b that is valid until the next Collect.
func (p *Spill) keep(b []byte) []byte {
	if len(b) > cap(p.buf)-len(p.buf) {
		p.buf = make([]byte, 0, 2*cap(p.buf)+len(b))
	}
	p.buf = append(p.buf, b...)
	return p.buf[len(p.buf)-len(b):]
}

// collectPaged notes a key if its value may have pages to spill.
func (p *Spill) collectPaged(v spilled, r dict.Record) {
	if r.Ref == nil || !p.Pages {
		return
	}
	if value, is := r.Ref.Value.(Paged); is {
		pager := p.tier.NewPager(pagingBytes)
		if pager.Short = v.version <= p.IdleVersion; value.MaySpill(pager) {
			v.key = bytes.Clone(r.Key)
			p.paged = append(p.paged, v)
		}
	}
}

// canSpill reports whether a hot record's value may go cold now.
func (d *database) canSpill(r dict.Record) bool {
	s := d.space
	return s.types.canSpill(r.Data, r.Ref) && (s.spillsExpiring || r.Ref == nil || memberTimes(r.Ref) == nil)
}

func (t *Types) canSpill(data []byte, obj *object) bool {
	return t.mayGoCold(data, obj) && !spillsInPages(obj)
}

// Store writes the collected values to disk. It does not use the Space's keys, and needs no lock.
func (p *Spill) Store() error {
	t := p.tier
	if err := t.WritePages(); err != nil || len(p.batch) == 0 {
		return err
	}
	values, refs := make([][]byte, len(p.batch)), make([]cold.Ref, len(p.batch))
	for i := range p.batch {
		v := &p.batch[i]
		if values[i] = v.stored; v.stored == nil {
			if p.scan == nil {
				p.scan = t.Scanner()
			}
			values[i] = p.keep(p.scan(v.from))
		}
	}
	if err := t.Append(values, refs); err != nil {
		p.batch = p.batch[:0]
		return err
	}
	for i := range p.batch {
		p.batch[i].to = refs[i]
	}
	return nil
}

// Pending reports whether Swap has work.
func (p *Spill) Pending() bool { return len(p.batch) > 0 || len(p.paged) > 0 }

// Swap puts stubs in place of the stored values that have not changed since Collect, and makes the next pages. It
// counts as a write to s, and must not be called between Begin and Undo or Commit.
func (p *Spill) Swap(s *Space) {
	if s.tier == p.tier {
		for i := range p.batch {
			if v := &p.batch[i]; s.db(v.db).keys.Len() > 0 {
				s.open(v.db).swap(v)
			}
		}
		p.makePages(s)
	}
	clear(p.batch)
	p.batch = p.batch[:0]
}

// makePages does not need the values to be unchanged, because a page holds its bytes until they are written.
func (p *Spill) makePages(s *Space) {
	for pager := p.tier.NewPager(pagingBytes); len(p.paged) > 0; p.paged = p.paged[1:] {
		v := &p.paged[0]
		if pager.Short = v.version <= p.IdleVersion; s.db(v.db).keys.Len() > 0 {
			s.open(v.db).spillPages(v, pager)
		}
		if pager.Done() {
			return
		}
	}
}

// Finish writes the new pages and copies some out of the evacuated files, without a lock. It reports whether the pass
// has more such work.
func (p *Spill) Finish() (more bool, err error) {
	if err = p.tier.WritePages(); err == nil {
		more, err = p.tier.MovePages(p.Evacuate)
	}
	return more || len(p.paged) > 0, err
}

func (d *database) swap(v *spilled) {
	if !d.cursor.Seek(d.keys, v.pos, v.key, nil) {
		return
	}
	r := d.cursor.Record()
	from, stubbed := coldRef(r.Data, r.Ref)
	if versionOf(r.Data) != v.version || from != v.from || !stubbed && !d.canSpill(r) {
		return
	}
	// Expiry removes members without changing the version. So compare the bytes to see whether the
	// stored copy is stale.
	if !stubbed && r.Ref != nil && memberTimes(r.Ref) != nil && !bytes.Equal(v.stored, d.space.storedForm(r.Data, r.Ref)) {
		return
	}
	if x := d.space.export; x != nil && r.Ref != nil {
		x.dropBase(keyID(d.number, v.pos), v.key, r.Ref.Size)
	}
	d.forgetCold(v.key, r.Data, r.Ref)
	data, obj := stubRecord(r.Data, r.Ref, v.to)
	d.countCold(v.key, data, obj, 1)
	d.cursor.Substitute(v.key, data, obj)
}

// stubRecord returns what a record becomes once its value is at ref. The result does not alias data.
func stubRecord(data []byte, obj *object, ref cold.Ref) ([]byte, *object) {
	if obj != nil {
		stub := &objectStub{ref: ref, size: int32(obj.Size), kind: typeOf(data), scanSteps: int32(deadlineScanSteps(obj)), times: memberTimes(obj)}
		return bytes.Clone(data), &object{Value: stub, Size: obj.Size}
	}
	stub := inlineStub{ref: ref, length: hotDataLen(data) - headSize(data)}
	switch {
	case data[0]&isCold != 0:
		stub.size = stubOf(data).size
	case typeOf(data) != String:
		stub.size = inlineSize(data[headSize(data):])
	}
	return stub.record(data), nil
}

// OldestVersions returns a version up to which the hot values that can go cold take about the given bytes, or more if
// there are not so many. It samples the keys, and only reads s. See Spill for keep.
func (s *Space) OldestVersions(bytes int64, keep Selector) uint64 {
	const samples = 2048
	type sample struct {
		version uint64
		bytes   float64
	}
	var all []sample
	keys := 0
	for _, d := range s.dbs {
		keys += d.keys.Len()
	}
	for _, d := range s.dbs {
		n := min(samples*d.keys.Len()/max(keys, 1), d.keys.Len())
		for i := range n {
			_, r, _ := d.keys.At((2*i + 1) * d.keys.Len() / (2 * n))
			if _, stubbed := coldRef(r.Data, r.Ref); !stubbed && d.canSpill(r) && !keep.selects(d, r) {
				size := s.bytesOf(recordUsage(len(r.Key), r.Data, r.Ref))
				all = append(all, sample{versionOf(r.Data), float64(size) * float64(d.keys.Len()) / float64(n)})
			}
		}
	}
	slices.SortFunc(all, func(a, b sample) int { return int(int64(a.version - b.version)) })
	left := float64(bytes)
	for _, v := range all {
		if left -= v.bytes; left <= 0 {
			return v.version
		}
	}
	return s.counter
}

// spillWhileLoading returns the record that a Run stores for a key, if that counts as cold: beyond the budget it is a
// stub, and its value may have cold pages.
func (s *Space) spillWhileLoading(key int, head []byte, b *body) (data []byte, obj *object, stubbed bool) {
	t, size := s.tier, b.usage(key, len(head))
	if t.Full() {
		data = slices.Concat(head, b.inline)
		refs := make([]cold.Ref, 1)
		// On a full disk the value stays in memory.
		if s.types.canSpill(data, b.obj) && t.Append([][]byte{s.storedForm(data, b.obj)}, refs) == nil {
			data, obj = stubRecord(data, b.obj, refs[0])
			return data, obj, true
		}
	}
	paged := coldSizeOf(b.obj)
	if t.Loaded.Add(s.bytesOf(size) - int64(paged)); paged > 0 {
		return bytes.Clone(head), b.obj, true
	}
	return nil, nil, false
}
