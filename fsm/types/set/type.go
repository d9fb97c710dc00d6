package set

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 2

// Type returns the row of sets in the table of types.
func Type() datatype.Type {
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: TypeID, Name: "set", Inlines: true, Spills: true, Configure: configure,
			New:              func(ws *dict.Workspace) keyspace.Collection { return New(ws) },
			NewLoader:        func(ws *dict.Workspace) keyspace.Loader { return keyspace.AsLoader(NewLoader(ws)) },
			NewArrivalLoader: func(ws *dict.Workspace, _ int64) keyspace.Loader { return keyspace.AsLoader(NewLoader(ws)) },
			NewValidator:     func(h dict.Hasher) keyspace.Validator { return NewValidator(h) },
		},
		Commands: commands(),
		Kind:     rdb.Set, Restore: restore, Estimate: datatype.RecordCosts.Estimate,
	}
}

func configure(s keyspace.Settings) any {
	return &Limits{
		Ints:    int(s.Setting("set-max-intset-entries")),
		Entries: int(s.Setting("set-max-listpack-entries")),
		Value:   int(s.Setting("set-max-listpack-value")),
	}
}

// LimitsAt returns the limits that the cluster settings impose on v.
func LimitsAt(v *keyspace.View) Limits { return *v.Config(TypeID).(*Limits) }

var (
	_ keyspace.Packable     = (*Set)(nil)
	_ keyspace.Inlinable    = (*Set)(nil)
	_ keyspace.Prefetchable = (*Set)(nil)
)

// Type implements keyspace.Value.
func (s *Set) Type() keyspace.Type { return TypeID }

// Clone implements keyspace.Value.
func (s *Set) Clone() keyspace.Value { return s.clone() }

// CloneCost implements keyspace.Value.
func (s *Set) CloneCost() (steps, bytes int) { return keyspace.PackedCloneCost(s) }

// An inline set's tag is the member count of a packed set, or the width of an intset plus intsetTag.
const intsetTag = keyspace.MaxInlineSize

// Inline implements keyspace.Inlinable.
func (s *Set) Inline() (data []byte, tag int, ok bool) {
	if s.Ints() {
		return s.small, intsetTag + int(s.width), true
	}
	return s.small, s.n, s.Small()
}

// OpenInline implements keyspace.Inlinable.
func (s *Set) OpenInline(data []byte, tag, _ int) {
	if *s = (Set{ws: s.ws, small: data}); tag > intsetTag {
		s.form, s.width = formInts, uint8(tag-intsetTag)
	} else {
		s.form, s.n = formPacked, tag
	}
}

// TableHeaders implements keyspace.Packable.
func (s *Set) TableHeaders(size int) int { return min(size*3/4, 384) }

// Patchable implements keyspace.Value. A small collection is sent whole.
func (s *Set) Patchable() bool { return !s.Small() }

// Locate implements keyspace.Prefetchable.
func (s *Set) Locate(args [][]byte, _ keyspace.Use) keyspace.Location {
	return keyspace.Location{Table: s.large, Member: args[2], Bytes: [2][]byte{s.small}}
}

// Encoding implements datatype.Value. Redis 7.0 has no listpack for sets.
func (s *Set) Encoding(v *keyspace.View) string {
	switch {
	case s.Ints():
		return "intset"
	case s.Small() && v.ClusterVersion >= feature.Redis72:
		return "listpack"
	}
	return "hashtable"
}

// Digest implements datatype.Value.
func (s *Set) Digest(_ *keyspace.View, d *datatype.Digest) {
	d.MixNumber(2) // OBJ_SET
	s.Each(func(member []byte) bool {
		d.Xor(member)
		return true
	})
}

// Rewrite implements command.Rewriter.
func (s *Set) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	command.EmitMembers(t, e, "SADD", func(b *command.MemberBatch) { s.Each(b.AddOne) })
}
