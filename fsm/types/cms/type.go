// Package cms implements count-min sketches (Cormode and Muthukrishnan, 2005) and the CMS commands, with Redis's hashes
// and layout. Package sketch stores the values.
package cms

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 9

// Type returns the row of count-min sketches in the table of types.
func Type() datatype.Type {
	return sketch.Type([]command.Command{declInitByDim, declInitByProb, declIncrBy, declQuery, declInfo, declMerge}, decode)
}
