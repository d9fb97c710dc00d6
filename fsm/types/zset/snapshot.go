package zset

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Sorted set encodings in a snapshot.
const (
	kindSmall = 1
	kindLarge = 2
)

// Parts calls fn with each part of the snapshot encoding and stops at the first error. The first
// part is the kind. The members and scores follow in order, in a single part for a small set and
// one part each for a large set.
func (s *Set) Parts(fn func(part []byte) error) error {
	if s.byMember == nil {
		if err := fn([]byte{kindSmall}); err != nil {
			return err
		}
		return fn(s.untrimmed())
	}
	err := fn([]byte{kindLarge})
	var part pack.Seq
	s.Each(func(member []byte, score float64) bool {
		if err == nil {
			data := encode(score)
			part = part[:0].Append(member, data[:])
			err = fn(part)
		}
		return err == nil
	})
	return err
}

// Loader rebuilds a series of sorted sets from the output of Parts. It validates its input, and must not
// be used after an error. It only reads its workspace, so Loaders may run concurrently.
type Loader struct {
	parser
	ws *dict.Workspace
	s  *Set // nil before the first part

	byScore dict.Builder
	indexer dict.Indexer
	indexed int // the total length of the members in byScore
}

// NewLoader returns a Loader.
func NewLoader(ws *dict.Workspace) *Loader { return &Loader{parser: parser{hasher: ws.Hasher}, ws: ws} }

// Add consumes the next part without retaining it.
func (l *Loader) Add(part []byte) error {
	first := l.kind == 0
	member, score, err := l.parse(part)
	switch {
	case err != nil:
		return err
	case first:
		l.s, l.indexed = New(l.ws), 0
	case l.kind == kindLarge: // parse has checked the order
		l.byScore.Add(sortableScore(score), nil, dict.Record{Key: member, Data: sign(score)})
		l.indexed += len(member)
		l.s.bytes += memberCost(len(member)) + scoreCost(len(member), score)
	default:
		l.s.loadSmall(part)
	}
	return nil
}

// IndexMemory implements keyspace.IndexBuilder.
func (l *Loader) IndexMemory() int {
	return dict.IndexMemory(l.byScore.Len(), l.indexed+l.byScore.Len()*scoreSize)
}

// Done returns the current sorted set and resets l.
func (l *Loader) Done() (*Set, error) {
	if err := l.finish(); err != nil {
		return nil, err
	}
	s := l.s
	if l.kind == kindLarge && !l.buildTables() {
		return nil, errDuplicate
	}
	l.parser, l.s = parser{hasher: l.hasher}, nil
	return s, nil
}

// buildTables completes a large set and reports whether its members are unique.
func (l *Loader) buildTables() (ok bool) {
	var data [scoreSize]byte
	l.s.byScore = l.byScore.Table()
	l.s.byMember, ok = l.indexer.Build(l.s.byScore, dict.Index{
		Len:      l.members,
		Position: func(r dict.Record) (uint64, bool) { return l.ws.Position(r.Key), true },
		Data: func(pos uint64, r dict.Record) []byte {
			data = encode(scoreOf(pos, r.Data))
			return data[:]
		},
	})
	return ok
}

// IncrementalLoader is like Loader for a single sorted set, but leaves no work for Done. It writes to its
// workspace.
type IncrementalLoader struct {
	parser
	s *Set
}

// NewIncrementalLoader returns an IncrementalLoader.
func NewIncrementalLoader(ws *dict.Workspace) *IncrementalLoader {
	return &IncrementalLoader{parser{hasher: ws.Hasher}, New(ws)}
}

// Add consumes the next part without retaining it.
func (l *IncrementalLoader) Add(part []byte) error {
	s, first := l.s, l.kind == 0
	member, score, err := l.parse(part)
	switch {
	case err != nil:
		return err
	case first:
		if l.kind == kindLarge {
			s.convertToLarge()
		}
	case l.kind == kindSmall:
		s.loadSmall(part)
	case !s.put(s.ws.Position(member), member, score):
		return errDuplicate
	}
	return nil
}

// Done returns the sorted set.
func (l *IncrementalLoader) Done() (*Set, error) { return l.s, l.finish() }

// Validator applies a Loader's checks to a series of sorted sets without building them.
type Validator struct {
	parser
	seen dict.Duplicates
}

// NewValidator returns a Validator.
func NewValidator(hasher dict.Hasher) *Validator { return &Validator{parser: parser{hasher: hasher}} }

// Add checks the next part.
func (v *Validator) Add(part []byte) error {
	isMember := v.kind == kindLarge
	member, _, err := v.parse(part)
	if err == nil && isMember {
		v.seen.Add(v.hasher.Hash(member))
	}
	return err
}

// Done finishes the current sorted set and resets v.
func (v *Validator) Done() error {
	err := v.finish()
	v.parser = parser{hasher: v.hasher}
	if v.seen.Done() {
		return errDuplicate
	}
	return err
}

var errDuplicate = errors.New("duplicate sorted set member")

// parser decodes and validates the parts of one sorted set.
//
// It accepts NaN scores, which geo searches could store before cluster version 8. NaN is unordered,
// so a small set that ever held a NaN can be in any order.
type parser struct {
	hasher  dict.Hasher
	kind    byte // 0 before the first part
	members int

	last      []byte // the previous member of a large set
	lastOrder uint64 // sortableScore of its score
}

// parse validates the next part. For a large set it returns the decoded member.
func (p *parser) parse(part []byte) (member []byte, score float64, err error) {
	switch p.kind {
	case 0:
		if len(part) != 1 || part[0] != kindSmall && part[0] != kindLarge {
			return nil, 0, fmt.Errorf("unknown sorted set encoding %.16x", part)
		}
		p.kind = part[0]
		return nil, 0, nil
	case kindSmall:
		return nil, 0, p.small(part)
	}
	return p.member(part)
}

func (p *parser) finish() error {
	if p.members == 0 {
		return errors.New("empty sorted set")
	}
	return nil
}

func (p *parser) member(part pack.Seq) (member []byte, score float64, err error) {
	if n, ok := part.Count(); !ok || n != 2 {
		return nil, 0, errors.New("invalid sorted set member")
	}
	if member, score, _, err = pair(part, 0); err != nil {
		return nil, 0, err
	}
	pos := sortableScore(score)
	if p.members > 0 && (pos < p.lastOrder || pos == p.lastOrder && bytes.Compare(member, p.last) <= 0) {
		return nil, 0, errors.New("sorted set members are out of order")
	}
	p.last, p.lastOrder = bigcopy.Append(p.last[:0], member), pos
	p.members++
	return member, score, nil
}

// small validates the single part of a small set.
func (p *parser) small(part pack.Seq) error {
	if p.members > 0 {
		return errors.New("small sorted set spans several chunks")
	}
	n, ok := part.Count()
	if !ok || n%2 != 0 {
		return errors.New("invalid small sorted set")
	}
	p.members = n / 2
	for at := 0; at < len(part); {
		_, score, next, err := pair(part, at)
		if err != nil {
			return err
		}
		if score == 0 && math.Signbit(score) {
			return errors.New("small sorted set has a score of negative zero") // see trimScore
		}
		at = next
	}
	if !part.Distinct(p.members, 2, p.hasher.Hash) {
		return errDuplicate
	}
	return nil
}

// pair reads a member and its score.
func pair(seq pack.Seq, at int) (member []byte, score float64, next int, err error) {
	member, next = seq.Next(at)
	data, next := seq.Next(next)
	if len(data) != scoreSize {
		return nil, 0, 0, fmt.Errorf("invalid score length %d", len(data))
	}
	return member, decode(data), next, nil
}
