package hash

import (
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 4

// Type returns the row of hashes in the table of types.
func Type() datatype.Type {
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: TypeID, Name: "hash", Inlines: true, Spills: true, Configure: configure,
			New:       func(ws *dict.Workspace) keyspace.Collection { return New(ws) },
			NewLoader: func(ws *dict.Workspace) keyspace.Loader { return keyspace.AsLoader(NewLoader(ws)) },
			NewArrivalLoader: func(ws *dict.Workspace, offset int64) keyspace.Loader {
				return keyspace.AsLoader(NewIncrementalLoader(ws, offset))
			},
			NewValidator: func(h dict.Hasher) keyspace.Validator { return NewValidator(h) },
		},
		Commands: commands(),
		Kind:     rdb.Hash, Restore: restore, Estimate: estimateRestore,
	}
}

func configure(s keyspace.Settings) any {
	return &Limits{Entries: int(s.Setting("hash-max-listpack-entries")), Value: int(s.Setting("hash-max-listpack-value"))}
}

// LimitsAt returns the limits that the cluster settings impose on v.
func LimitsAt(v *keyspace.View) *Limits { return v.Config(TypeID).(*Limits) }

var (
	_ keyspace.Expiring     = (*Map)(nil)
	_ keyspace.Packable     = (*Map)(nil)
	_ keyspace.Inlinable    = (*Map)(nil)
	_ keyspace.Prefetchable = (*Map)(nil)
	_ datatype.Demanding    = (*Map)(nil)
)

// Type implements keyspace.Value.
func (m *Map) Type() keyspace.Type { return TypeID }

// Clone implements keyspace.Value.
func (m *Map) Clone() keyspace.Value { return m.clone() }

// CloneCost implements keyspace.Value.
func (m *Map) CloneCost() (steps, bytes int) { return keyspace.PackedCloneCost(m) }

// Inline implements keyspace.Inlinable. The tag is the number of fields.
func (m *Map) Inline() (data []byte, tag int, ok bool) {
	return m.small, int(m.n), m.Small() && !m.timed && m.lastExpiry == 0
}

// OpenInline implements keyspace.Inlinable.
func (m *Map) OpenInline(data []byte, tag, _ int) { *m = Map{ws: m.ws, small: data, n: int32(tag)} }

// TableHeaders implements keyspace.Packable.
func (m *Map) TableHeaders(size int) int { return min(size*7/4, 768) }

// Patchable implements keyspace.Value. A small collection is sent whole.
func (m *Map) Patchable() bool { return !m.Small() }

// DeadlineScanSteps implements keyspace.Expiring. A small hash has no index of its deadlines.
func (m *Map) DeadlineScanSteps() int {
	if m.Small() && m.Timed() {
		return m.Len()
	}
	return 0
}

// Locate implements keyspace.Prefetchable.
func (m *Map) Locate(args [][]byte, _ keyspace.Use) keyspace.Location {
	if m.bare {
		const prefix = 256 // covers the slots
		return keyspace.Location{Bytes: [2][]byte{m.small[:min(len(m.small), prefix)]}}
	}
	return keyspace.Location{Table: m.large, Member: args[2], Bytes: [2][]byte{m.small}}
}

// Encoding implements datatype.Value. The names are those of Redis 7.0, plus listpackex from 7.4.
func (m *Map) Encoding(*keyspace.View) string {
	switch {
	case !m.Small():
		return "hashtable"
	case m.Timed():
		return "listpackex"
	}
	return "listpack"
}

// Digest implements datatype.Value.
func (m *Map) Digest(v *keyspace.View, d *datatype.Digest) {
	d.MixNumber(4) // OBJ_HASH
	View{v, m}.Each(func(f Field) {
		var part datatype.Digest
		part.Mix(f.Name)
		part.Mix(f.Value)
		if f.Expires != 0 { // as in Redis 7.4
			part.Xor([]byte("!!hexpire!!"))
		}
		d.Xor(part[:])
	})
}
