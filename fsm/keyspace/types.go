package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/internal/list"
	"github.com/raftkv/raftkv/fsm/internal/set"
	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/internal/zset"
)

// ListValue is the value of a list.
type ListValue struct{ *list.List }

// NewList returns an empty list for Txn.Set.
func (t *Txn) NewList() ListValue { return ListValue{&list.List{}} }

// Type implements Value.
func (l ListValue) Type() Type { return List }

// Encoding implements Value. In Redis 7.0 every list is a quicklist.
func (l ListValue) Encoding() string { return "quicklist" }

// Clone implements Value.
func (l ListValue) Clone() Value { return ListValue{l.List.Clone()} }

// SetValue is the value of a set.
type SetValue struct{ *set.Set }

// NewSet returns an empty set for Txn.Set.
func (t *Txn) NewSet() SetValue { return SetValue{set.New(&t.space.workspace)} }

// NewSet returns an empty temporary set, which is safe to fill concurrently with other readers.
func (v *View) NewSet() SetValue { return SetValue{set.New(&dict.Workspace{Hasher: v.space.hasher})} }

// Type implements Value.
func (s SetValue) Type() Type { return Set }

// Encoding implements Value. The names are those of Redis 7.2.
func (s SetValue) Encoding() string {
	large, _ := s.Storage()
	switch {
	case s.Ints():
		return "intset"
	case large == nil:
		return "listpack"
	}
	return "hashtable"
}

// Clone implements Value.
func (s SetValue) Clone() Value { return SetValue{s.Set.Clone()} }

// ZSetValue is the value of a sorted set.
type ZSetValue struct{ *zset.Set }

// NewZSet returns an empty sorted set for Txn.Set.
func (t *Txn) NewZSet() ZSetValue { return ZSetValue{zset.New(&t.space.workspace)} }

// BuildZSet returns a Builder of a sorted set for Txn.Set. Call the Builder's Done before making
// any other change through t.
func (t *Txn) BuildZSet() *zset.Builder { return zset.NewBuilder(&t.space.workspace) }

// BuildZSet returns a Builder of a temporary sorted set.
func (v *View) BuildZSet() *zset.Builder {
	return zset.NewBuilder(&dict.Workspace{Hasher: v.space.workspace.Hasher}) // the shared Workspace is not safe for concurrent readers
}

// Type implements Value.
func (z ZSetValue) Type() Type { return ZSet }

// Encoding implements Value.
func (z ZSetValue) Encoding() string {
	if z.Small() {
		return "listpack"
	}
	return "skiplist"
}

// Clone implements Value.
func (z ZSetValue) Clone() Value { return ZSetValue{z.Set.Clone()} }

// StreamValue is the value of a stream.
type StreamValue struct{ *stream.Stream }

// NewStream returns an empty stream for Txn.Set.
func (t *Txn) NewStream() StreamValue { return StreamValue{stream.New(&t.space.workspace)} }

// BuildStream returns a Builder of a stream for Txn.Set.
func (t *Txn) BuildStream() *stream.Builder { return stream.NewBuilder(&t.space.workspace) }

// Type implements Value.
func (s StreamValue) Type() Type { return Stream }

// Encoding implements Value.
func (s StreamValue) Encoding() string { return "stream" }

// Clone implements Value.
func (s StreamValue) Clone() Value { return StreamValue{s.Stream.Clone()} }
