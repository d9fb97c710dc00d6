package sketch

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// A Decoder builds a value from untrusted RDB fields of a version up to the type's own. It returns nil if they are
// invalid, and allocates no more than the fields hold.
type Decoder[H Header[H]] func(r rdb.ModuleReader, version int) *Value[H]

// Type returns the row of a probabilistic type in the table of types.
func Type[H Header[H]](commands []command.Command, decode Decoder[H]) datatype.Type {
	var h H
	module := h.Module()
	restore := func(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
		var v *Value[H]
		add := func() bool {
			r := o.Module.Reader(t.Memory)
			if o.Module.Version <= module.Version {
				v = decode(r, o.Module.Version)
			}
			return v != nil && r.End() && v.Data.Len() <= LargeLimit(&t.View)
		}
		return datatype.Restorer{Add: add, Done: func() datatype.Value { return v }}
	}
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: h.Type(), Name: module.Name, KeepEmpty: true,
			New:              func(*dict.Workspace) keyspace.Collection { return new(Value[H]) },
			NewLoader:        func(*dict.Workspace) keyspace.Loader { return new(loader[H]) },
			NewArrivalLoader: func(*dict.Workspace, int64) keyspace.Loader { return new(loader[H]) },
			NewValidator:     func(dict.Hasher) keyspace.Validator { return new(validator[H]) },
		},
		From: feature.Probabilistic, Commands: commands,
		Kind: rdb.Module, Module: module.Name, Restore: restore, Estimate: estimate,
	}
}

// estimate implements datatype.Type.Estimate for a value whose array is at most as long as the strings of its payload.
func estimate(_ *keyspace.View, o *rdb.Object) datatype.Estimate {
	const maxPerField, maxHeader = 8, 256
	bytes, fields := o.Module.UnpackedLen()
	size := paged.SizeFor(bytes)
	return datatype.Estimate{
		Steps: 20 + bytes/16 + fields*command.VisitSteps,
		Min:   int64(bytes / 2), Max: int64(size + maxHeader + fields*maxPerField), Typical: size,
	}
}
