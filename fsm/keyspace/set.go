package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/internal/set"
)

// SetValue is the value of a set.
type SetValue struct{ *set.Set }

// NewSet returns an empty set for Txn.Set.
func (t *Txn) NewSet() SetValue { return SetValue{set.New(&t.space.kit)} }

// NewSet returns an empty temporary set, which is safe to fill concurrently with other readers.
func (v *View) NewSet() SetValue { return SetValue{set.New(&dict.Kit{Hasher: v.space.hasher})} }

// Type implements Value.
func (s SetValue) Type() Type { return Set }

// Encoding implements Value. The names are those of Redis 7.2.
func (s SetValue) Encoding() string {
	large, _ := s.Lies()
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

type setLoader struct{ *set.Loader }

// Done implements Loader.
func (l setLoader) Done() (Collection, error) {
	s, err := l.Loader.Done()
	if err != nil {
		return nil, err
	}
	return SetValue{s}, nil
}
