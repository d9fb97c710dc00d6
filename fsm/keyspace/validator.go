package keyspace

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/fsm/internal/list"
	"github.com/raftkv/raftkv/fsm/internal/set"
	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/internal/zset"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Validator runs the same checks as a Space's loading methods, but stores nothing. It must not be
// used after an error.
type Validator struct {
	space   *Space
	loaders [Stream + 1]Loader
	stored  [Databases]int

	// The previous key and its position.
	pos uint64
	key []byte
}

// Validator returns a Validator for a snapshot of a Space with the same hash key. The keys must come
// in the order of Snapshot.Each.
func (s *Space) Validator() *Validator {
	return &Validator{space: s, loaders: [...]Loader{
		List:   discardingLoader{new(list.Validator)},
		Set:    discardingLoader{set.NewValidator(s.hasher)},
		ZSet:   discardingLoader{zset.NewValidator(s.hasher)},
		Hash:   discardingLoader{hash.NewValidator(s.hasher)},
		Stream: discardingLoader{stream.NewValidator(s.hasher)},
	}}
}

// NewLoader returns a Loader whose Done returns no collection.
func (v *Validator) NewLoader(t Type) (Loader, error) {
	if t == String || int(t) >= len(v.loaders) {
		return nil, fmt.Errorf("unknown value type %d", t)
	}
	return v.loaders[t], nil
}

// LoadItem checks a key. it.Long and it.Members may be unset.
func (v *Validator) LoadItem(db int, it Item) error {
	if err := it.check(db); err != nil {
		return err
	}
	// Ascending order rules out duplicates.
	pos := v.space.position(it.Key)
	if v.stored[db] > 0 && (pos < v.pos || pos == v.pos && bytes.Compare(it.Key, v.key) <= 0) {
		return errors.New("duplicate or out-of-order key")
	}
	v.pos, v.key = pos, bigcopy.Append(v.key[:0], it.Key)
	v.stored[db]++
	return nil
}

// Stored returns the number of keys in db that LoadItem has accepted.
func (v *Validator) Stored(db int) int { return v.stored[db] }

// partValidator validates one type of collection.
type partValidator interface {
	Add(part []byte) error
	Done() error
}

// discardingLoader adapts a partValidator to the Loader interface.
type discardingLoader struct{ partValidator }

// Done implements Loader.
func (d discardingLoader) Done() (Collection, error) { return nil, d.partValidator.Done() }
