// Package topk implements the TOPK commands, which track the most frequent items with HeavyKeeper (Gong et al., 2018).
// Hashes and the handling of ties are those of Redis. Package sketch stores the values.
package topk

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 10

// Type returns the row of Top-K sketches in the table of types.
func Type() datatype.Type {
	return sketch.Type([]command.Command{
		declReserve, declAdd, declIncrBy, // commands_write.go
		declQuery, declCount, declList, declInfo, // commands_read.go
	}, decode)
}
