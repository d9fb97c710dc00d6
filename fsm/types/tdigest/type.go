// Package tdigest implements merging t-digests (Dunning and Ertl, 2019) and the TDIGEST commands, with Redis's scale
// function and interpolation. Package sketch stores the values.
//
// Results are identical on every CPU: each product that feeds a sum is converted explicitly, which rules out a fused
// multiply-add, and the logarithm comes from package libm.
package tdigest

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 11

// Type returns the row of t-digests in the table of types.
func Type() datatype.Type {
	t := sketch.Type([]command.Command{
		declCreate, declReset, declAdd, declMerge, // commands_write.go
		declMin, declMax, declQuantile, declCDF, declRank, declRevRank, declByRank, declByRevRank, declTrimmedMean, declInfo, // commands_read.go
	}, decode)
	t.Estimate = estimateRestore
	return t
}
