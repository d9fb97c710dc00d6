// Package str implements the commands of the string type, including bitmaps and HyperLogLogs. The keyspace stores
// strings itself, so the type has no structure and no codecs here.
//
// Bitmaps and HyperLogLogs are processed chunk by chunk. A HyperLogLog matches Redis byte for byte, except that
// PFCOUNT keeps its result in the node-local View.Cache, so that it is a read.
package str

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Type returns the row of strings in the table of types.
func Type() datatype.Type {
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: keyspace.String, Name: "string", Spills: true,
			Configure: func(s keyspace.Settings) any { return int(s.Setting("hll-sparse-max-bytes")) },
		},
		Commands: slices.Concat(stringCommands(), bitmapCommands(), hyperLogLogCommands()),
		Kind:     rdb.String, Estimate: datatype.RecordCosts.Estimate,
	}
}

// sparseLimit returns hll-sparse-max-bytes.
func sparseLimit(v *keyspace.View) int { return v.Config(keyspace.String).(int) }
