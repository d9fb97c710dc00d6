package keyspace

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/fsm/internal/list"
	"github.com/raftkv/raftkv/fsm/internal/set"
	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/internal/zset"
	"github.com/raftkv/raftkv/resp"
)

// Collection is a value with members. Every type except strings is one.
type Collection interface {
	Value
	// Len is the number of members. A key with an empty collection does not exist. Only a
	// stream may be empty.
	Len() int
	// Parts calls fn with the pieces of the snapshot form, until fn returns an error,
	// which Parts returns. A piece has at least one byte and is valid only during the
	// call. The form depends only on the state: equal replicas give the same pieces.
	Parts(fn func(part []byte) error) error
}

// Loader makes a collection from the pieces of Collection.Parts. They may come from
// anywhere.
type Loader interface {
	// Add takes the next piece. It does not keep it.
	Add(part []byte) error
	Done() (Collection, error)
}

// NewLoader returns a Loader for a collection of this type.
func (s *Space) NewLoader(t Type) (Loader, error) {
	switch t {
	case Hash:
		return hashLoader{hash.NewLoader(&s.kit)}, nil
	case Set:
		return setLoader{set.NewLoader(&s.kit)}, nil
	case ZSet:
		return zsetLoader{zset.NewLoader(&s.kit)}, nil
	case List:
		return listLoader{list.NewLoader()}, nil
	case Stream:
		return streamLoader{stream.NewLoader(&s.kit)}, nil
	}
	return nil, fmt.Errorf("value of unknown type %d", t)
}

// Adopt returns a copy of another Space's collection that belongs to this Space.
func (s *Space) Adopt(c Collection) (Collection, error) {
	load, err := s.NewLoader(c.Type())
	if err == nil {
		err = c.Parts(load.Add)
	}
	if err != nil {
		return nil, err
	}
	return load.Done()
}

// Limits say up to what size collections keep their small form, which OBJECT ENCODING
// shows. They are the same on all replicas.
type Limits struct {
	Hash hash.Limits
	Set  set.Limits
	// SparseHLL is the length in bytes up to which a HyperLogLog stays sparse:
	// hll-sparse-max-bytes.
	SparseHLL int
	// ListNode says how Redis would cut a list into nodes, for commands that show Redis's
	// form: list-max-listpack-size.
	ListNode int
	ZSet     zset.Limits
	// Stream says how long the runs of entries are that "~" trims as a whole.
	Stream stream.Limits
}

// DefaultLimits are Redis 7.0's.
var DefaultLimits = Limits{
	Hash: hash.Limits{Entries: 512, Value: 64},
	Set:  set.Limits{Ints: 512, Entries: 128, Value: 64}, // the last two are 7.2's

	SparseHLL: 3000,
	ListNode:  -2,
	ZSet:      zset.Limits{Entries: 128, Value: 64},
	Stream:    stream.Limits{Bytes: 4096, Entries: 100},
}

// SetLimits changes the limits. Values keep their forms until they are changed.
func (s *Space) SetLimits(l Limits) { s.limits = l }

// SetOffline says that no log entry and no client reaches these keys. Then a command may take as
// long as it needs.
func (s *Space) SetOffline() { s.offline = true }

// Offline says whether SetOffline was called.
func (v *View) Offline() bool { return v.space.offline }

// Limits returns the current limits.
func (v *View) Limits() *Limits { return &v.space.limits }

// Find returns the collection under a key. It must not be changed. ok is false if there
// is no such key, and the error is resp.ErrWrongType if the key has another type. For
// hashes use FindHash, which hides expired fields.
func Find[C Collection](v *View, key []byte) (c C, ok bool, err error) {
	e, ok := v.Get(key)
	if !ok {
		return c, false, nil
	}
	if c, ok = e.Value().(C); !ok {
		return c, false, resp.ErrWrongType
	}
	return c, true, nil
}

// Edit returns the collection under a key, for changing it in place. ok and err are as in
// Find. Call Changed after a change. If nothing was changed, Edit has no effect. For
// hashes use EditHash.
func Edit[C Collection](t *Txn, key []byte) (c C, ok bool, err error) {
	e, ok := t.Get(key)
	if !ok {
		return c, false, nil
	}
	if _, ok = e.Value().(C); !ok {
		return c, false, resp.ErrWrongType
	}
	return t.edit(e).obj.value.(C), true, nil
}
