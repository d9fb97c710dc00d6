package set

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// An edit is one of these bytes, followed by a member.
const (
	editDelete = 0
	editAdd    = 1
)

// Diff emits the edits that turn base into s. Both must be large.
func (s *Set) Diff(base keyspace.Value, emit func(edit []byte)) {
	old := base.(*Set)
	edit := make([]byte, 1)
	for d := range dict.Diff(old.large, s.large) {
		if edit[0] = editDelete; d.Is {
			edit[0] = editAdd
		}
		edit = bigcopy.Append(edit[:1], d.Key)
		emit(edit)
	}
}

// Patch validates and applies an edit from Diff.
func (s *Set) Patch(edit []byte, _ int64) error {
	if s.Len() == 0 {
		*s = Set{ws: s.ws, form: formLarge, large: dict.New()}
	}
	switch {
	case s.Small() || len(edit) == 0 || edit[0] > editAdd:
		return errors.New("invalid set edit")
	case edit[0] == editAdd:
		s.put(edit[1:])
	default:
		s.Delete(edit[1:])
	}
	return nil
}
