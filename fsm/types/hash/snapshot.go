package hash

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Hash encodings in a snapshot.
const (
	kindSmall = 1
	kindLarge = 2
	kindTimed = 3 // small, with expiry times
)

// Parts calls fn with each part of the snapshot encoding and stops at the first error. The first
// part is the kind, followed by Map.lastExpiry if nonzero. A small hash then has one part with all
// fields. A large hash has one part per field: name, value and optional expiry time.
func (m *Map) Parts(fn func(part []byte) error) error {
	kind := []byte{kindLarge}
	switch {
	case !m.Small():
	case m.timed:
		kind[0] = kindTimed
	default:
		kind[0] = kindSmall
	}
	if m.lastExpiry != 0 {
		kind = binary.LittleEndian.AppendUint64(kind, uint64(m.lastExpiry))
	}
	err := fn(kind)
	if m.Small() {
		if err == nil {
			err = fn(m.small)
		}
		return err
	}
	var part pack.Seq
	m.all(func(f Field) bool {
		if err == nil {
			part = appendField(part[:0], f)
			err = fn(part)
		}
		return err == nil
	})
	return err
}

func appendField(part pack.Seq, f Field) pack.Seq {
	if part = part.Append(f.Name, f.Value); f.Expires != 0 {
		var buf [timeSize]byte
		part = part.Append(encodeTime(f.Expires, &buf))
	}
	return part
}

// Loader rebuilds a series of hashes from the output of Parts. It validates its input, and must not
// be used after an error. It only reads its workspace, so Loaders may run concurrently.
type Loader struct {
	parser
	ws *dict.Workspace
	m  *Map // nil before the first part

	large, expiring dict.Builder
	indexer         dict.Indexer
	indexed         int // the total length of the names in expiring
}

// NewLoader returns a Loader.
func NewLoader(ws *dict.Workspace) *Loader { return &Loader{parser: parser{hasher: ws.Hasher}, ws: ws} }

// Add consumes the next part without retaining it.
func (l *Loader) Add(part []byte) error {
	first := l.kind == 0
	f, err := l.parse(part)
	switch {
	case err != nil:
		return err
	case first:
		l.m, l.indexed = New(l.ws), 0
		l.m.timed, l.m.lastExpiry = l.kind == kindTimed, l.expired
	case l.kind == kindLarge:
		return l.addField(f)
	default:
		l.m.small, l.m.n = bytes.Clone(part), int32(l.fields)
	}
	return nil
}

// IndexMemory implements keyspace.IndexBuilder.
func (l *Loader) IndexMemory() int { return dict.IndexMemory(l.expiring.Len(), l.indexed) }

// Done returns the current hash and resets l.
func (l *Loader) Done() (*Map, error) {
	err := l.finish()
	if err == nil && l.kind == kindLarge {
		err = l.buildTables()
	}
	if err != nil {
		return nil, err
	}
	m := l.m
	l.parser, l.m = parser{hasher: l.hasher}, nil
	return m, nil
}

// addField adds a field to a large hash. Fields arrive in table order unless the cluster's hash key
// has changed.
func (l *Loader) addField(f Field) error {
	var buf [timeSize]byte
	table, head, size := &l.large, []byte(nil), cost(len(f.Name), len(f.Value))
	if f.Expires != 0 {
		l.indexed += len(f.Name)
		table, head, size = &l.expiring, encodeTime(f.Expires, &buf), expiringCost(len(f.Name), len(f.Value))
	}
	if !table.Add(l.ws.Position(f.Name), head, dict.Record{Key: f.Name, Data: f.Value}) {
		return errDuplicate
	}
	l.m.bytes += size
	return nil
}

// buildTables completes a large hash.
func (l *Loader) buildTables() error {
	m := l.m
	if m.large = l.large.Table(); l.expiring.Len() == 0 {
		m.makeBare()
		return nil
	}
	m.expiring = l.expiring.Table()
	inBoth := false
	m.expiring.Ascend(0, func(pos uint64, r dict.Record) bool {
		_, inBoth = m.large.Get(pos, r.Key)
		return !inBoth
	})
	if inBoth {
		return errDuplicate
	}
	m.due, _ = l.indexer.Build(m.expiring, dict.Index{ // names are unique
		Len:      m.expiring.Len(),
		Position: func(r dict.Record) (uint64, bool) { return uint64(expiringField(r).Expires), true },
	})
	return nil
}

// IncrementalLoader is like Loader for a single hash, but shifts its expiry times and leaves no work for
// Done. It writes to its workspace.
type IncrementalLoader struct {
	parser
	m      *Map
	offset int64
}

// NewIncrementalLoader returns an IncrementalLoader that adds offset to all deadlines.
func NewIncrementalLoader(ws *dict.Workspace, offset int64) *IncrementalLoader {
	return &IncrementalLoader{parser{hasher: ws.Hasher}, New(ws), offset}
}

// Add consumes the next part without retaining it.
func (l *IncrementalLoader) Add(part []byte) error {
	m, first := l.m, l.kind == 0
	f, err := l.parse(part)
	switch {
	case err != nil:
		return err
	case first:
		m.timed, m.lastExpiry = l.kind == kindTimed, keyspace.ShiftDeadline(l.expired, l.offset)
		if l.kind == kindLarge {
			m.large = m.ws.Open(nil, 0)
		}
	case l.kind == kindLarge:
		if f.Expires = keyspace.ShiftDeadline(f.Expires, l.offset); !m.put(f, 0) {
			return errDuplicate
		}
	default:
		m.small, m.n = bytes.Clone(part), int32(l.fields)
		for at := 0; m.timed && at < len(m.small); {
			if f, at = m.next(at); f.Expires != 0 {
				binary.LittleEndian.PutUint64(m.small[at-timeSize:], uint64(keyspace.ShiftDeadline(f.Expires, l.offset)))
			}
		}
	}
	return nil
}

// Done returns the hash.
func (l *IncrementalLoader) Done() (*Map, error) { return l.m, l.finish() }

// Validator applies a Loader's checks to a series of hashes without building them.
type Validator struct {
	parser
	names dict.Duplicates
}

// NewValidator returns a Validator.
func NewValidator(hasher dict.Hasher) *Validator { return &Validator{parser: parser{hasher: hasher}} }

// Add checks the next part.
func (v *Validator) Add(part []byte) error {
	isField := v.kind == kindLarge
	f, err := v.parse(part)
	if err == nil && isField {
		v.names.Add(v.hasher.Hash(f.Name))
	}
	return err
}

// Done finishes the current hash and resets v.
func (v *Validator) Done() error {
	err := v.finish()
	v.parser = parser{hasher: v.hasher}
	if v.names.Done() {
		return errDuplicate
	}
	return err
}

var (
	errDuplicate = errors.New("duplicate hash field")
	errExpiry    = errors.New("invalid hash field expiry time")
)

// parser decodes and validates the parts of one hash.
type parser struct {
	hasher  dict.Hasher
	kind    byte // 0 before the first part
	expired int64
	fields  int
}

// parse validates the next part. For a large hash it returns the decoded field.
func (p *parser) parse(part []byte) (Field, error) {
	switch p.kind {
	case 0:
		return Field{}, p.head(part)
	case kindLarge:
		return p.field(part)
	}
	return Field{}, p.small(part)
}

func (p *parser) finish() error {
	if p.fields == 0 {
		return errors.New("empty hash")
	}
	return nil
}

func (p *parser) head(part []byte) (err error) {
	if n := len(part); n != 1 && n != 1+timeSize || part[0] < kindSmall || part[0] > kindTimed || part[0] == kindSmall && n != 1 {
		return fmt.Errorf("unknown hash encoding %.16x", part)
	}
	p.kind = part[0]
	if len(part) > 1 {
		p.expired, err = readTime(part[1:])
	}
	return err
}

func (p *parser) field(part pack.Seq) (f Field, err error) {
	n, ok := part.Count()
	if !ok || n != 2 && n != 3 {
		return f, errors.New("invalid hash field")
	}
	at := 0
	f.Name, at = part.Next(at)
	f.Value, at = part.Next(at)
	if n == 3 {
		t, _ := part.Next(at)
		f.Expires, err = readTime(t)
	}
	p.fields++
	return f, err
}

// small validates the single part of a small hash.
func (p *parser) small(part pack.Seq) error {
	if p.fields > 0 {
		return errors.New("small hash spans several chunks")
	}
	timed, stride := p.kind == kindTimed, 2
	if timed {
		stride = 3
	}
	n, ok := part.Count()
	if !ok || n == 0 || n%stride != 0 {
		return errors.New("invalid small hash")
	}
	p.fields = n / stride
	for at := 0; timed && at < len(part); {
		var t []byte
		for range stride {
			t, at = part.Next(at)
		}
		if _, err := readTime(t); len(t) > 0 && err != nil {
			return err
		}
	}
	if !part.Distinct(p.fields, stride, p.hasher.Hash) {
		return errDuplicate
	}
	return nil
}

func readTime(b []byte) (int64, error) {
	if len(b) == timeSize {
		if ms := int64(binary.LittleEndian.Uint64(b)); ms > 0 {
			return ms, nil
		}
	}
	return 0, errExpiry
}
