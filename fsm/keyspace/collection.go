package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/resp"
)

// Adopt copies a collection from another Space into s.
func (s *Space) Adopt(c Collection) (Collection, error) {
	load := s.types.rows[c.Type()].NewLoader(&s.workspace)
	if err := c.Parts(load.Add); err != nil {
		return nil, err
	}
	return load.Done()
}

// Find returns the collection at key, for reading only. ok is false if the key is absent. The error
// is resp.ErrWrongType if it holds another type. An Expiring collection may still hold expired
// members.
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
// it; otherwise Edit has no effect.
func Edit[C Collection](t *Txn, key []byte) (c C, ok bool, err error) {
	e, ok := t.Get(key)
	if !ok {
		return c, false, nil
	}
	if _, ok = e.Value().(C); !ok {
		return c, false, resp.ErrWrongType
	}
	return t.edit(e).obj.Value.(C), true, nil
}

// Workspace returns the workspace for a new collection that t will store.
func (t *Txn) Workspace() *dict.Workspace { return &t.space.workspace }

// ScratchWorkspace returns a workspace for a temporary collection, which is safe to fill concurrently with
// other readers.
func (v *View) ScratchWorkspace() *dict.Workspace { return &dict.Workspace{Hasher: v.space.hasher} }
