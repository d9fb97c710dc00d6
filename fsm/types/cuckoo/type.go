// Package cuckoo implements cuckoo filters (Fan et al., 2014) and the CF commands. Hashes, placement and the order of
// evictions are those of Redis, so the same commands produce the same bytes. Package sketch stores the values.
package cuckoo

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 8

// Type returns the row of cuckoo filters in the table of types.
func Type() datatype.Type {
	t := sketch.Type([]command.Command{
		declReserve, declAdd, declAddNX, declInsert, declInsertNX, declDel, declCompact, // commands_write.go
		declExists, declMExists, declCount, declInfo, declDebug, // commands_read.go
		declScanDump, declLoadChunk, // commands_chunk.go
	}, decode)
	t.Configure = configure
	return t
}
