package zset

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp/decimal"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 3

// Type returns the row of sorted sets in the table of types.
func Type() datatype.Type {
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: TypeID, Name: "zset", Inlines: true, Spills: true, Signals: keyspace.SignalStores, Configure: configure,
			New:              func(ws *dict.Workspace) keyspace.Collection { return New(ws) },
			NewLoader:        func(ws *dict.Workspace) keyspace.Loader { return keyspace.AsLoader(NewLoader(ws)) },
			NewArrivalLoader: func(ws *dict.Workspace, _ int64) keyspace.Loader { return keyspace.AsLoader(NewIncrementalLoader(ws)) },
			NewValidator:     func(h dict.Hasher) keyspace.Validator { return NewValidator(h) },
		},
		Commands: command.Unblocking(unblocked, append(commands(), geoCommands()...)),
		Kind:     rdb.ZSet, Restore: restore, Estimate: restoreCosts.Estimate,
	}
}

func configure(s keyspace.Settings) any {
	return &Limits{Entries: int(s.Setting("zset-max-listpack-entries")), Value: int(s.Setting("zset-max-listpack-value"))}
}

// LimitsAt returns the limits that the cluster settings impose on v.
func LimitsAt(v *keyspace.View) Limits { return *v.Config(TypeID).(*Limits) }

// unblocked implements Command.Unblocks. ZADD and GEOADD take one key, and at least two arguments per member.
func unblocked(c *command.Command, args command.Args) int {
	if len(c.Keys) == 1 {
		return (len(args) - 2) / 2
	}
	return command.ManyClients
}

var (
	_ keyspace.Packable     = (*Set)(nil)
	_ keyspace.Inlinable    = (*Set)(nil)
	_ keyspace.Prefetchable = (*Set)(nil)
	_ keyspace.Indexed      = (*Set)(nil)
)

// Type implements keyspace.Value.
func (s *Set) Type() keyspace.Type { return TypeID }

// Clone implements keyspace.Value.
func (s *Set) Clone() keyspace.Value { return s.clone() }

// CloneCost implements keyspace.Value.
func (s *Set) CloneCost() (steps, bytes int) { return keyspace.PackedCloneCost(s) }

// Inline implements keyspace.Inlinable. The tag is the number of members.
func (s *Set) Inline() (data []byte, tag int, ok bool) { return s.small, s.n, s.Small() }

// OpenInline implements keyspace.Inlinable.
func (s *Set) OpenInline(data []byte, tag, size int) {
	*s = Set{ws: s.ws, small: data, n: tag, bytes: size - emptySize - len(data)}
}

// TableHeaders implements keyspace.Packable.
func (s *Set) TableHeaders(size int) int { return min(size*3/4, 640) }

// Patchable implements keyspace.Value. A small collection is sent whole.
func (s *Set) Patchable() bool { return !s.Small() }

// Encoding implements datatype.Value.
func (s *Set) Encoding(*keyspace.View) string {
	if s.Small() {
		return "listpack"
	}
	return "skiplist"
}

// Digest implements datatype.Value.
func (s *Set) Digest(_ *keyspace.View, d *datatype.Digest) {
	d.MixNumber(3) // OBJ_ZSET
	s.Each(func(member []byte, score float64) bool {
		var part datatype.Digest
		part.Mix(member)
		part.Mix(decimal.AppendShortest(nil, score))
		d.Xor(part[:])
		return true
	})
}

// Rewrite implements command.Rewriter.
func (s *Set) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	command.EmitMembers(t, e, "ZADD", func(b *command.MemberBatch) {
		var text [32]byte
		s.Each(func(member []byte, score float64) bool {
			b.Add(strconv.AppendFloat(text[:0], score, 'g', -1, 64), member)
			return true
		})
	})
}
