package set

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
)

// Parts calls fn with each part of the snapshot encoding and stops at the first error. The first
// part is the form, followed by the width for an intset. A large set then has one part per member;
// a small set has a single part.
func (s *Set) Parts(fn func(part []byte) error) error {
	head := []byte{s.form}
	if s.form == formInts {
		head = append(head, s.width)
	}
	err := fn(head)
	if s.form != formLarge {
		if err == nil {
			err = fn(s.small)
		}
		return err
	}
	var part pack.Seq
	s.Each(func(member []byte) bool {
		if err == nil {
			part = part[:0].Append(member) // length prefix, so that the part is never empty
			err = fn(part)
		}
		return err == nil
	})
	return err
}

// Loader rebuilds a series of sets from the output of Parts. It validates its input, and must not
// be used after an error. It only reads its workspace, so Loaders may run concurrently.
type Loader struct {
	parser
	ws    *dict.Workspace
	s     *Set // nil before the first part
	large dict.Builder
}

// NewLoader returns a Loader.
func NewLoader(ws *dict.Workspace) *Loader { return &Loader{parser: parser{hasher: ws.Hasher}, ws: ws} }

// Add consumes the next part without retaining it.
func (l *Loader) Add(part []byte) error {
	s, first := l.s, l.form == 0
	member, err := l.parse(part)
	switch {
	case err != nil:
		return err
	case first:
		l.s = New(l.ws)
		l.s.form, l.s.width = l.form, l.width
	case s.form == formLarge: // members arrive in table order unless the cluster's hash key has changed
		if !l.large.Add(l.ws.Position(member), nil, dict.Record{Key: member}) {
			return errDuplicate
		}
		s.bytes += cost(len(member))
	case s.form == formPacked:
		s.small, s.n = bytes.Clone(part), l.members
	default:
		s.small = bytes.Clone(part)
	}
	return nil
}

// Done returns the current set and resets l.
func (l *Loader) Done() (*Set, error) {
	if err := l.finish(); err != nil {
		return nil, err
	}
	s := l.s
	if s.form == formLarge {
		s.large = l.large.Table()
	}
	l.parser, l.s = parser{hasher: l.hasher}, nil
	return s, nil
}

// Validator applies a Loader's checks to a series of sets without building them.
type Validator struct {
	parser
	seen dict.Duplicates
}

// NewValidator returns a Validator.
func NewValidator(hasher dict.Hasher) *Validator { return &Validator{parser: parser{hasher: hasher}} }

// Add checks the next part.
func (v *Validator) Add(part []byte) error {
	isMember := v.form == formLarge
	member, err := v.parse(part)
	if err == nil && isMember {
		v.seen.Add(v.hasher.Hash(member))
	}
	return err
}

// Done finishes the current set and resets v.
func (v *Validator) Done() error {
	err := v.finish()
	v.parser = parser{hasher: v.hasher}
	if v.seen.Done() {
		return errDuplicate
	}
	return err
}

var errDuplicate = errors.New("duplicate set member")

// parser decodes and validates the parts of one set.
type parser struct {
	hasher      dict.Hasher
	form, width uint8 // 0 before the first part
	members     int
}

// parse validates the next part. For a large set it returns the decoded member.
func (p *parser) parse(part pack.Seq) (member []byte, err error) {
	switch {
	case p.form == 0:
		return nil, p.head(part)
	case p.form == formLarge:
		if n, ok := part.Count(); !ok || n != 1 {
			return nil, errors.New("invalid set member")
		}
		p.members++
		member, _ = part.Next(0)
		return member, nil
	case p.members > 0:
		return nil, errors.New("small set spans several chunks")
	case p.form == formInts:
		return nil, p.parseInts(ints{part, p.width})
	}
	return nil, p.packed(part)
}

func (p *parser) finish() error {
	if p.members == 0 {
		return errors.New("empty set")
	}
	return nil
}

func (p *parser) head(part []byte) error {
	switch {
	case len(part) == 2 && part[0] == formInts:
		p.width = part[1]
	case len(part) == 1 && (part[0] == formPacked || part[0] == formLarge):
	default:
		return fmt.Errorf("unknown set encoding %.16x", part)
	}
	p.form = part[0]
	return nil
}

func (p *parser) parseInts(row ints) error {
	if !row.valid() {
		return errors.New("invalid integer set")
	}
	p.members = row.len()
	return nil
}

func (p *parser) packed(part pack.Seq) error {
	var ok bool
	if p.members, ok = part.Count(); !ok {
		return errors.New("invalid small set")
	}
	if !part.Distinct(p.members, 1, p.hasher.Hash) {
		return errDuplicate
	}
	return nil
}
