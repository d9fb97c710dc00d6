package timeseries

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/fsm/types/timeseries/gorilla"
	"github.com/raftkv/raftkv/fsm/wire"
)

// In a snapshot, the first part is the header, and each later part has some chunks, in ascending order. An edit of a slot
// move is its kind, followed by a header, a chunk, or the first time of a chunk to remove.
//
//	header:   settings, labels, has a source, source, the number of rules, rules; then the clock and each rule's history,
//	          unless all are zero
//	clock:    arrived, paced, unit, newest
//	history:  recomputed, the start of trimmed; for previous and trimmed: known, and if so used and the fields
//	settings: retention, ignored time, ignored value, chunk size, policy, uncompressed
//	rule:     destination, duration, alignment, start + 1, aggregator, used, the fields of aggregate.State.Code
//	chunk:    first time, the result of gorilla.Chunk.AppendTo
//
// Numbers and flags are uvarints, and doubles take 8 bytes. Names, labels and chunks have their length in front.

const partSize = 16 << 10

// The kinds of edits.
const (
	editHeader = iota
	editRemove
	editPut
)

var (
	errHeader = errors.New("invalid header of a time series")
	errChunk  = errors.New("invalid chunk of a time series")
)

func appendBytes(b, s []byte) []byte { return append(binary.AppendUvarint(b, uint64(len(s))), s...) }

// fieldWriter implements aggregate.Codec.
type fieldWriter struct{ b []byte }

// Double implements aggregate.Codec.
func (w *fieldWriter) Double(f *float64) {
	w.b = binary.LittleEndian.AppendUint64(w.b, gorilla.Bits(*f))
}

// Uint implements aggregate.Codec.
func (w *fieldWriter) Uint(n *uint64) { w.b = binary.AppendUvarint(w.b, *n) }

// Bool implements aggregate.Codec.
func (w *fieldWriter) Bool(flag *bool) { w.ints(int64(command.BoolInt(*flag))) }

func (w *fieldWriter) ints(list ...int64) {
	for _, n := range list {
		w.b = binary.AppendUvarint(w.b, uint64(n))
	}
}

// fieldReader implements aggregate.Codec.
type fieldReader struct{ wire.Cursor }

// Double implements aggregate.Codec.
func (r *fieldReader) Double(f *float64) { *f = math.Float64frombits(r.Uint64()) }

// Uint implements aggregate.Codec.
func (r *fieldReader) Uint(n *uint64) { *n = r.Uvarint() }

// Bool implements aggregate.Codec.
func (r *fieldReader) Bool(flag *bool) { *flag = r.upTo(1) == 1 }

func (r *fieldReader) upTo(limit int64) int64 {
	n := r.Uvarint()
	if r.Require(n <= uint64(limit)); r.Err() != nil {
		return 0
	}
	return int64(n)
}

func (s *settings) appendTo(b []byte) []byte {
	w := fieldWriter{b}
	w.ints(s.retention, s.ignoreTime)
	w.Double(&s.ignoreValue)
	w.ints(int64(s.chunkSize), int64(s.policy))
	w.Bool(&s.uncompressed)
	return w.b
}

func (s *Series) appendHeader(b []byte) []byte {
	var l links
	if s.links != nil {
		l = *s.links
	}
	w := fieldWriter{appendBytes(s.settings.appendTo(b), s.labels)}
	w.Bool(&l.hasSource)
	w.b = binary.AppendUvarint(appendBytes(w.b, l.source), uint64(len(l.rules)))
	for i := range l.rules {
		r := &l.rules[i]
		w.b = appendBytes(w.b, r.dest)
		w.ints(r.duration, r.align, r.start+1, int64(r.open.Kind))
		w.Bool(&r.open.Used)
		r.open.Code(&w)
	}
	if s.clock == (sampleClock{}) && !slices.ContainsFunc(l.rules, func(r rule) bool { return r.history != history{} }) {
		return w.b
	}
	w.ints(s.clock.arrived, s.clock.paced, int64(s.clock.unit))
	w.Bool(&s.clock.newest)
	for _, r := range l.rules { // a copy, because a snapshot must not write to the series
		r.codeHistory(&w)
	}
	return w.b
}

// codeHistory passes the fields of r.history to c.
func (r *rule) codeHistory(c aggregate.Codec) {
	start := uint64(r.trimmedStart)
	c.Bool(&r.recomputed)
	c.Uint(&start)
	r.trimmedStart = int64(start)
	for _, state := range [...]*aggregate.State{&r.previous, &r.trimmed} {
		known := state.Kind != 0
		if c.Bool(&known); !known {
			continue
		}
		if state.Kind == 0 {
			*state = aggregate.New(r.open.Kind, false)
		}
		c.Bool(&state.Used)
		state.Code(c)
	}
}

// readHeader replaces the settings, labels, links and clock of s, unless data is invalid.
func (s *Series) readHeader(data []byte) error {
	r, l := fieldReader{wire.NewCursor(data)}, new(links)
	next := settings{retention: int64(r.Uvarint()), ignoreTime: int64(r.Uvarint())}
	r.Double(&next.ignoreValue)
	next.chunkSize, next.policy = int32(r.upTo(maxChunkSize)), policy(r.upTo(math.MaxUint8))
	r.Bool(&next.uncompressed)
	labels := keyspace.Labels(r.Bytes())
	r.Bool(&l.hasSource)
	l.source = bytes.Clone(r.Bytes())
	for n := r.upTo(maxRules); n > 0 && r.Err() == nil; n-- {
		each := rule{dest: bytes.Clone(r.Bytes()), duration: int64(r.Uvarint()), align: int64(r.Uvarint()), start: int64(r.Uvarint() - 1)}
		each.open = aggregate.New(aggregate.Kind(r.upTo(int64(aggregate.CountAll))), false)
		r.Bool(&each.open.Used)
		each.open.Code(&r)
		l.rules = append(l.rules, each)
	}
	var clock sampleClock
	if r.Err() == nil && r.Len() > 0 {
		clock = sampleClock{arrived: int64(r.Uvarint()), paced: int64(r.Uvarint()), unit: uint32(r.upTo(math.MaxUint32))}
		r.Bool(&clock.newest)
		for i := range l.rules {
			l.rules[i].codeHistory(&r)
		}
	}
	if r.End() != nil || !next.valid() || !labels.Valid() || !l.valid() {
		return errHeader
	}
	s.settings, s.labels, s.links = next, append(keyspace.Labels(nil), labels...), l.orNil()
	s.clock = clock
	return nil
}

func (l *links) valid() bool {
	for i, r := range l.rules {
		repeated := slices.ContainsFunc(l.rules[:i], func(other rule) bool { return bytes.Equal(other.dest, r.dest) })
		if repeated || r.duration <= 0 || r.align < 0 || r.start < notStarted || r.open.Kind == 0 || r.trimmedStart < 0 {
			return false
		}
	}
	return l.hasSource || len(l.source) == 0
}

func (l *links) orNil() *links {
	if !l.hasSource && len(l.rules) == 0 {
		return nil
	}
	return l
}

func appendChunk(b []byte, first int64, stored []byte) []byte {
	return appendBytes(binary.AppendUvarint(b, uint64(first)), stored)
}

// readChunk reads an untrusted chunk, which aliases the input.
func readChunk(r *wire.Cursor) (c gorilla.Chunk, ok bool) {
	if c, ok = gorilla.Parse(int64(r.Uvarint()), r.Bytes()); ok && c.Count <= maxChunkSamples && c.StreamLen() <= maxChunkStream {
		_, ok = c.Check()
		return c, ok
	}
	return c, false
}

// Parts implements keyspace.Collection.
func (s *Series) Parts(fn func(part []byte) error) error {
	w := partWriter{fn: fn}
	return s.writeParts(&w, func(r *run) error {
		for _, c := range scan(r) {
			if err := w.add(c.Pos, c.Data); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeParts writes the series to w, except that it passes the cold runs to inRun.
func (s *Series) writeParts(w *partWriter, inRun func(*run) error) error {
	w.part = s.appendHeader(nil)
	err := w.flush()
	if err == nil {
		err = s.eachSealed(w.add, inRun)
	}
	if err != nil || s.count == 0 {
		return err
	}
	return w.fn(appendChunk(w.part, s.head.First, s.head.AppendTo(nil)))
}

// partWriter groups chunks into parts.
type partWriter struct {
	fn   func(part []byte) error
	part []byte
}

func (w *partWriter) add(first uint64, stored []byte) error {
	if w.part = appendChunk(w.part, int64(first), stored); len(w.part) < partSize {
		return nil
	}
	return w.flush()
}

func (w *partWriter) flush() (err error) {
	if len(w.part) > 0 {
		err, w.part = w.fn(w.part), w.part[:0]
	}
	return err
}

// Patchable implements keyspace.Value.
func (s *Series) Patchable() bool { return true }

// Diff implements keyspace.Value. It removes all chunks that have changed before it adds any, so that none overlap.
func (s *Series) Diff(base keyspace.Value, emit func(edit []byte)) {
	old := base.(*Series)
	if header := s.appendHeader([]byte{editHeader}); !bytes.Equal(header[1:], old.appendHeader(nil)) {
		emit(header)
	}
	remove := func(first int64) { emit(binary.AppendUvarint([]byte{editRemove}, uint64(first))) }
	head := s.head.AppendTo(nil)
	sameHead := s.head.First == old.head.First && bytes.Equal(head, old.head.AppendTo(nil))
	changed := cold.Diff(cold.Table[runSummary]{Hot: old.sealed, Cold: old.cold}, cold.Table[runSummary]{Hot: s.sealed, Cold: s.cold}, scan)
	for d := range changed {
		if old.sealed == nil { // nothing was removed
			break
		}
		if d.Was {
			remove(int64(d.Pos))
		}
	}
	if !sameHead && old.count > 0 {
		remove(old.head.First)
	}
	for d := range changed {
		if d.Is {
			emit(appendChunk([]byte{editPut}, int64(d.Pos), d.New.Data))
		}
	}
	if !sameHead && s.count > 0 {
		emit(appendChunk([]byte{editPut}, s.head.First, head))
	}
}

// Patch implements keyspace.Value.
func (s *Series) Patch(edit []byte, _ int64) error {
	r := wire.NewCursor(edit)
	switch r.Byte() {
	case editHeader:
		return s.readHeader(r.Rest())
	case editRemove:
		first := int64(r.Uvarint())
		if rank := s.rankOf(max(first, 0)); r.End() == nil && s.count > 0 && s.chunkAt(rank).First == first {
			s.remove(rank)
			s.ensureHead()
			return nil
		}
	case editPut:
		if c, ok := readChunk(&r); ok && r.End() == nil && !s.overlaps(c) {
			s.addChunk(c)
			return nil
		}
	}
	return errChunk
}

func (s *Series) overlaps(c gorilla.Chunk) bool {
	nearest := s.chunkAt(s.rankOf(c.Last))
	return s.count > 0 && nearest.First <= c.Last && c.First <= nearest.Last
}

// addChunk adds a copy of a valid chunk that overlaps no other.
func (s *Series) addChunk(c gorilla.Chunk) {
	if s.isLate(c.First) {
		s.putSealed(c)
	} else {
		s.sealHead()
		s.head = gorilla.Reopen(c)
	}
	s.count += c.Count
}

// validator implements keyspace.Validator.
type validator struct {
	header    *Series // nil before the first part
	next      uint64  // the earliest time of the next chunk
	lacksHead bool    // no chunk has followed the last summary of a cold run
}

// Add implements keyspace.Validator.
func (v *validator) Add(part []byte) error { return v.read(part, func(gorilla.Chunk) {}) }

func (v *validator) read(part []byte, add func(gorilla.Chunk)) error {
	if v.header == nil {
		v.header = new(Series)
		return v.header.readHeader(part)
	}
	for r := wire.NewCursor(part); r.Len() > 0; {
		c, ok := readChunk(&r)
		if !ok || uint64(c.First) < v.next {
			return errChunk
		}
		v.next, v.lacksHead = uint64(c.Last)+1, false
		add(c)
	}
	return nil
}

// Done implements keyspace.Validator.
func (v *validator) Done() error {
	if v.header == nil {
		return errHeader
	}
	if v.lacksHead {
		return errChunk
	}
	*v = validator{}
	return nil
}

// loader implements keyspace.Loader. It cannot use the workspace's cursor, because loaders run concurrently.
type loader struct {
	ws      *dict.Workspace
	private *dict.Workspace // for Spill; nil until it is needed
	parts   validator
	sealed  dict.Builder

	last       []byte // the stored form of the newest chunk, or empty
	lastFirst  int64
	lastStream int
}

// Add implements keyspace.Loader.
func (l *loader) Add(part []byte) error {
	return l.parts.read(part, func(c gorilla.Chunk) {
		l.sealLast()
		l.parts.header.count += c.Count
		l.last, l.lastFirst, l.lastStream = c.AppendTo(l.last), c.First, c.StreamLen()
	})
}

// sealLast moves the newest chunk, if any, into the table.
func (l *loader) sealLast() {
	if len(l.last) > 0 {
		l.sealed.Add(uint64(l.lastFirst), nil, dict.Record{Data: l.last})
		l.parts.header.sealedSize += chunkOverhead + l.lastStream
		l.last = l.last[:0]
	}
}

// Done implements keyspace.Loader.
func (l *loader) Done() (keyspace.Collection, error) {
	s := l.parts.header
	if err := l.parts.Done(); err != nil {
		return nil, err
	}
	if s.ws = l.ws; s.count > 0 {
		head, _ := gorilla.Parse(l.lastFirst, l.last)
		s.head = gorilla.Reopen(head)
	}
	if l.last = l.last[:0]; l.sealed.Len() > 0 || !s.cold.Empty() {
		s.sealed = l.sealed.Table()
	}
	return s, nil
}
