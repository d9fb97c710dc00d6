package zset

import (
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

var errEdit = errors.New("invalid sorted set edit")

// Diff emits the edits that turn base into s. Both must be large. An edit is a member and its score, which is
// empty if the member was deleted.
func (s *Set) Diff(base keyspace.Value, emit func(edit []byte)) {
	old := base.(*Set)
	var edit pack.Seq
	for d := range dict.Diff(old.byMember, s.byMember) {
		edit = edit[:0].Append(d.Key, d.New.Data)
		emit(edit)
	}
}

// Patch validates and applies an edit from Diff.
func (s *Set) Patch(edit []byte, _ int64) error {
	if n, ok := pack.Seq(edit).Count(); !ok || n != 2 {
		return errEdit
	}
	member, at := pack.Seq(edit).Next(0)
	score, _ := pack.Seq(edit).Next(at)
	if len(score) > 0 && (len(score) != scoreSize || math.IsNaN(decode(score))) {
		return errEdit
	}
	if s.Small() {
		s.convertToLarge()
	}
	s.Delete(member) // put would not replace 0 by -0
	if len(score) > 0 {
		s.put(s.ws.Position(member), member, decode(score))
	}
	return nil
}
