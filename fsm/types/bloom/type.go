// Package bloom implements scalable Bloom filters (Almeida et al., 2007) and the BF commands. Hashes and sizes are
// those of Redis, so a filter can move between the two servers. Package sketch stores the values.
package bloom

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 7

// Type returns the row of Bloom filters in the table of types.
func Type() datatype.Type {
	t := sketch.Type[header]([]command.Command{
		declReserve, declAdd, declMAdd, declInsert, // commands_add.go
		declExists, declMExists, declCard, declInfo, declDebug, // commands_read.go
		declScanDump, declLoadChunk, // commands_chunk.go
	}, nil)
	t.Configure, t.Restore = configure, restore
	t.Inlines = true // a filter of the default capacity fits
	return t
}
