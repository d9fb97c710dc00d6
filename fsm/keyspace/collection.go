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

// Collection is a value with members: any type but string.
type Collection interface {
	Value
	// Len returns the number of members. Only a stream may be stored while empty.
	Len() int
	// Parts calls fn with each part of the snapshot encoding, and stops at the first error. Parts
	// are non-empty, valid only during the call, and identical on equal replicas.
	Parts(fn func(part []byte) error) error
}

// Loader builds a collection from the output of Collection.Parts. The input is untrusted.
type Loader interface {
	// Add consumes the next part without retaining it.
	Add(part []byte) error
	Done() (Collection, error)
}

// NewLoader returns a Loader for a collection of this type.
func (s *Space) NewLoader(t Type) (Loader, error) {
	switch t {
	case Hash:
		return wrapLoader(hash.NewLoader(&s.workspace), func(v *hash.Map) Collection { return HashValue{v} }), nil
	case Set:
		return wrapLoader(set.NewLoader(&s.workspace), func(v *set.Set) Collection { return SetValue{v} }), nil
	case ZSet:
		return wrapLoader(zset.NewLoader(&s.workspace), func(v *zset.Set) Collection { return ZSetValue{v} }), nil
	case List:
		return wrapLoader(list.NewLoader(), func(v *list.List) Collection { return ListValue{v} }), nil
	case Stream:
		return wrapLoader(stream.NewLoader(&s.workspace), func(v *stream.Stream) Collection { return StreamValue{v} }), nil
	}
	return nil, fmt.Errorf("unknown value type %d", t)
}

// rawLoader is the loader of a collection package, which builds a T.
type rawLoader[T any] interface {
	Add(part []byte) error
	Done() (T, error)
}

// valueLoader adapts a rawLoader to the Loader interface.
type valueLoader[T any] struct {
	rawLoader[T]
	wrap func(T) Collection
}

func wrapLoader[T any](l rawLoader[T], wrap func(T) Collection) Loader {
	return valueLoader[T]{l, wrap}
}

// Done implements Loader.
func (l valueLoader[T]) Done() (Collection, error) {
	v, err := l.rawLoader.Done()
	if err != nil {
		return nil, err
	}
	return l.wrap(v), nil
}

// Adopt copies a collection from another Space into s.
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

// Limits holds the thresholds up to which collections keep their compact encoding. They are
// replicated.
type Limits struct {
	Hash hash.Limits
	Set  set.Limits
	// SparseHLL is hll-sparse-max-bytes.
	SparseHLL int
	// ListNode is list-max-listpack-size. Only commands that expose Redis's list layout use it.
	ListNode int
	ZSet     zset.Limits
	// Stream limits the size of a stream node. Approximate ("~") trimming removes only whole nodes.
	Stream stream.Limits
	// StreamRetention is how long and how many idempotent IDs a new stream remembers.
	StreamRetention stream.Retention
}

// DefaultLimits are the defaults of Redis 7.0.
var DefaultLimits = Limits{
	Hash: hash.Limits{Entries: 512, Value: 64},
	Set:  set.Limits{Ints: 512, Entries: 128, Value: 64}, // Entries and Value are the Redis 7.2 defaults

	SparseHLL: 3000,
	ListNode:  -2,
	ZSet:      zset.Limits{Entries: 128, Value: 64},
	Stream:    stream.Limits{Bytes: 4096, Entries: 100},

	StreamRetention: stream.DefaultRetention,
}

// SetLimits changes the limits. Values keep their encoding until they are modified.
func (s *Space) SetLimits(l Limits) { s.limits = l }

// SetOffline marks s as serving neither log entries nor clients, so commands may take unbounded
// time.
func (s *Space) SetOffline() { s.offline = true }

// Offline reports whether SetOffline was called.
func (v *View) Offline() bool { return v.space.offline }

// Limits returns the current limits.
func (v *View) Limits() *Limits { return &v.space.limits }

// Find returns the collection at key, for reading only. ok is false if the key is absent. The error
// is resp.ErrWrongType if it holds another type. For hashes use FindHash, which hides expired
// fields.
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

// Edit is like Find, but the collection may be modified in place. Call Txn.Changed after modifying
// it; otherwise Edit has no effect. For hashes use EditHash.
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
