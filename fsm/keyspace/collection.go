package keyspace

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/resp"
)

// Adopt copies a collection from another Space into s.
func (s *Space) Adopt(c Collection) (Collection, error) {
	load := s.newLoader(&s.types.rows[c.Type()])
	if err := c.Parts(load.Add); err != nil {
		return nil, err
	}
	return load.Done()
}

// Find returns the collection at key, for reading until the next write or Find. ok is false if the key is absent.
// The error is resp.ErrWrongType if it holds another type. An Expiring collection may still hold expired
// members.
func Find[C Collection](v *View, key []byte) (c C, ok bool, err error) {
	e, ok := v.Get(key)
	switch {
	case !ok:
		return c, false, nil
	case e.obj != nil:
		if c, ok = e.obj.Value.(C); !ok {
			c, ok = e.object().(C)
		}
	default:
		c, ok = v.openInline(e.data).(C)
	}
	if !ok {
		return c, false, resp.ErrWrongType
	}
	return c, true, nil
}

// openInline is like Space.inlineValue, but reuses its last result.
func (v *View) openInline(data []byte) any {
	kind := typeOf(data)
	if kind == String {
		return nil
	}
	if v.found == nil || v.found.Type() != kind {
		v.found = v.space.newInlinable(kind)
	}
	openInline(v.found, slices.Clip(Entry{data: data, space: v.space}.inline()))
	return v.found
}

// Edit is like Find, but the collection may be modified in place. Call Txn.Changed after modifying
// it, and before reading the key again. Only the last two collections from Edit or Txn.Set may be modified.
func Edit[C Collection](t *Txn, key []byte) (c C, ok bool, err error) {
	e, ok := t.Get(key)
	switch {
	case !ok:
		return c, false, nil
	case e.obj != nil:
		if _, ok = e.obj.Value.(C); !ok {
			_, ok = e.object().(C)
		}
		if ok {
			c = t.edit(key, e.data, e.obj).Value.(C)
		}
	case typeOf(e.data) == String:
		ok = false
	default:
		c, ok = t.data().draftOf(e.data).(C)
	}
	if !ok {
		return c, false, resp.ErrWrongType
	}
	return c, true, nil
}

// Workspace returns the workspace for a new collection that t will store.
func (t *Txn) Workspace() *dict.Workspace { return t.space.workspace }

// ScratchWorkspace returns a workspace for a temporary collection, which is safe to fill concurrently with
// other readers.
func (v *View) ScratchWorkspace() *dict.Workspace { return &dict.Workspace{Hasher: v.space.hasher} }
