package zset

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
)

// Builder constructs a set from unordered members whose scores may still change, as in a union.
type Builder struct {
	ws      *dict.Workspace
	scores  *dict.Table // same layout as Set.byMember
	longest int         // longest member so far, including deleted members
	bytes   int
}

// NewBuilder returns an empty Builder, which has exclusive use of ws until Done.
func NewBuilder(ws *dict.Workspace) *Builder { return &Builder{ws: ws, scores: dict.New()} }

// Len returns the number of members.
func (b *Builder) Len() int { return b.scores.Len() }

// Size returns the memory of the members so far. Done takes about as much again.
func (b *Builder) Size() int { return b.bytes }

// Score returns a member's current score.
func (b *Builder) Score(member []byte) (score float64, ok bool) {
	c := &b.ws.Cursor
	if !c.Seek(b.scores, b.ws.Position(member), member, nil) {
		return 0, false
	}
	data, _ := c.Data()
	return decode(data), true
}

// Set sets a member's score. member must not alias the Builder.
func (b *Builder) Set(member []byte, score float64) {
	c := &b.ws.Cursor
	if !c.Seek(b.scores, b.ws.Position(member), member, nil) {
		b.bytes += memberCost(len(member))
	}
	data := encode(score)
	c.Put(member, nil, data[:], nil)
	b.longest = max(b.longest, len(member))
}

// Delete removes a member.
func (b *Builder) Delete(member []byte) {
	c := &b.ws.Cursor
	if c.Seek(b.scores, b.ws.Position(member), member, nil) {
		c.Delete()
		b.bytes -= memberCost(len(member))
	}
}

// Done returns the set, which is small if it is within the limits. The Builder must not
// be used after that.
func (b *Builder) Done(limits Limits) *Set {
	s := New(b.ws)
	if b.Len() <= min(limits.Entries, pack.MaxMembers) && b.membersFit(limits.Value) && b.packedSize() <= pack.MaxBytes {
		b.fill(s)
		return s
	}
	s.byMember, s.byScore, s.bytes = b.scores, dict.New(), b.bytes
	b.scores.Ascend(0, func(_ uint64, r dict.Record) bool {
		s.putScore(r.Key, decode(r.Data))
		return true
	})
	return s
}

// fill puts the members into an empty small set.
func (b *Builder) fill(s *Set) {
	type scored struct {
		member []byte
		score  float64
	}
	list := make([]scored, 0, b.Len())
	b.scores.Ascend(0, func(_ uint64, r dict.Record) bool {
		list = append(list, scored{r.Key, decode(r.Data)})
		return true
	})
	slices.SortFunc(list, func(x, y scored) int { return compare(x.score, x.member, y.score, y.member) })
	for _, x := range list {
		s.append(x.member, x.score)
	}
}

// packedSize returns the size of the small encoding. It stops counting above pack.MaxBytes.
func (b *Builder) packedSize() (n int) {
	b.scores.Ascend(0, func(_ uint64, r dict.Record) bool {
		n += smallSize(len(r.Key))
		return n <= pack.MaxBytes
	})
	return n
}

// membersFit reports whether every member is at most n bytes long.
func (b *Builder) membersFit(n int) bool {
	if b.longest <= n {
		return true
	}
	longest := 0 // excluding deleted members
	b.scores.Ascend(0, func(_ uint64, r dict.Record) bool {
		longest = max(longest, len(r.Key))
		return longest <= n
	})
	return longest <= n
}
