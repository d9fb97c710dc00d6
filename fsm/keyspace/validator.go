package keyspace

import (
	"bytes"
	"errors"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// validator is a Run that stores nothing.
type validator struct {
	space   *Space
	loaders [MaxTypes]Loader // created on first use

	keys        int
	first, last placedKey // valid if keys > 0
}

// placedKey is a copy of a key with its position.
type placedKey struct {
	pos uint64
	key []byte
}

func (p *placedKey) set(pos uint64, key []byte) { p.pos, p.key = pos, bigcopy.Append(p.key[:0], key) }

// NewValidator returns a Run that applies the checks of NewRun but stores nothing. Its Loaders return
// no collections, and Item.Long may be unset. The keys must come in the order of Snapshot.Each.
func (s *Space) NewValidator() Run { return &validator{space: s} }

// Loader implements Run.
func (v *validator) Loader(t Type) (Loader, error) {
	row, err := v.space.types.collection(t)
	if err != nil {
		return nil, err
	}
	if v.loaders[t] == nil {
		v.loaders[t] = discardingLoader{row.NewValidator(v.space.hasher)}
	}
	return v.loaders[t], nil
}

// Add implements Run.
func (v *validator) Add(it *Item) error {
	err := it.check()
	if it.Stub != nil {
		err = v.space.types.checkStub(it)
	}
	if err != nil {
		return err
	}
	pos := v.space.position(it.Key)
	if err := v.admit(pos, it.Key); err != nil {
		return err
	}
	v.last.set(pos, it.Key)
	v.keys++
	return nil
}

// Join implements Run.
func (v *validator) Join(next Run) error {
	other := next.(*validator)
	if other.keys == 0 {
		return nil
	}
	if err := v.admit(other.first.pos, other.first.key); err != nil {
		return err
	}
	v.last, other.last = other.last, v.last
	v.keys, other.keys = v.keys+other.keys, 0
	return nil
}

// admit checks that a key follows all earlier keys, which rules out duplicates.
func (v *validator) admit(pos uint64, key []byte) error {
	if v.keys == 0 {
		v.first.set(pos, key)
	} else if pos < v.last.pos || pos == v.last.pos && bytes.Compare(key, v.last.key) <= 0 {
		return errors.New("duplicate or out-of-order key")
	}
	return nil
}

// Finish implements Run.
func (v *validator) Finish(int) (keys int) {
	keys, v.keys = v.keys, 0
	return keys
}

// discardingLoader adapts a Validator to the Loader interface.
type discardingLoader struct{ Validator }

// Done implements Loader.
func (d discardingLoader) Done() (Collection, error) { return nil, d.Validator.Done() }
