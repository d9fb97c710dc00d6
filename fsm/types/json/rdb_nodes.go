package json

import (
	"math"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// RedisJSON 1.0 wrote a document as a tree of nodes, in version 0 of the module type. Each node starts with its kind.
// Source: RedisJSON/src/object_type.c (1.0.8).
const (
	nullNode    = 1 << iota
	stringNode  // a string
	floatNode   // a double
	integerNode // an integer
	boolNode    // the string "0" or "1"
	objectNode  // a count, and as many memberNodes
	arrayNode   // a count, and as many nodes
	memberNode  // a string and a node
)

// hasNodes reports whether m is a tree of nodes that the cluster reads.
func hasNodes(v *keyspace.View, m *rdb.ModuleValue) bool {
	return m.Version == 0 && v.ClusterVersion >= feature.JSON810
}

func estimateNodes(m *rdb.ModuleValue) datatype.Estimate {
	const fieldSteps, maxFieldSize = 4, 16
	bytes, fields := m.UnpackedLen()
	return datatype.Estimate{Steps: bytes/16 + fieldSteps*fields, Max: 3*int64(bytes) + maxFieldSize*int64(fields) + 256, Typical: 2 * (bytes + fields)}
}

// printNodes converts a tree of nodes to JSON text, and reports whether the tree is valid.
func (c *call) printNodes(m *rdb.ModuleValue) (text []byte, ok bool) {
	bytes, fields := m.UnpackedLen()
	c.allow(bytes + fields)
	n := nodePrinter{m.Reader(c.view.Memory), document.Printer{Meter: &c.meter, MaxLen: 2 * MaxSize}}
	if !n.node(0) || !n.in.End() {
		return nil, false
	}
	return n.out.Text()
}

type nodePrinter struct {
	in  rdb.ModuleReader
	out document.Printer
}

func (n *nodePrinter) node(depth int) bool {
	switch kind := n.in.Uint(); kind {
	case nullNode:
		n.out.Value(document.NewNull())
	case stringNode:
		n.out.Value(document.NewString(n.in.Bytes()))
	case floatNode:
		f := n.in.Double()
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return false
		}
		n.out.Value(document.NewFloat(f))
	case integerNode:
		n.out.Value(document.NewInt(int64(n.in.Uint())))
	case boolNode:
		n.out.Value(document.NewBool(string(n.in.Bytes()) == "1"))
	case objectNode, arrayNode:
		return depth < document.MaxDepth && n.container(kind == objectNode, depth+1)
	default:
		return false
	}
	return n.in.OK()
}

func (n *nodePrinter) container(object bool, depth int) bool {
	brackets := "[]"
	if object {
		brackets = "{}"
	}
	n.out.Open(brackets[0])
	for count := n.in.Uint(); count > 0; count-- {
		if object {
			if n.in.Uint() != memberNode {
				return false
			}
			n.out.Name(n.in.Bytes())
		}
		if _, fits := n.out.Text(); !fits || !n.node(depth) {
			return false
		}
	}
	n.out.Close(brackets[1])
	return n.in.OK()
}
