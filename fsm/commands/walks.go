package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// A script pays for its commands, so that it cannot take much longer than its limit says. Their
// arguments, replies and writes tell most of that. This file has the commands that go through more.
// Those that may end early count for themselves (keyspace.View.Searched). What removes members is
// free: somebody has paid to add them.

const (
	// memberSteps is what it takes to go through a member of a collection, in steps of 10 ns.
	memberSteps = 10
	// pieceOfString is how many bytes of a string are as much work as a member.
	pieceOfString = 100
)

// Walk returns how many steps a call takes to go through its keys, before it runs.
type Walk func(*keyspace.View, Args) int

// Walk returns the command's Walk, or nil if it needs none.
func (c *Command) Walk() Walk {
	switch c.Name {
	case "KEYS":
		return func(v *keyspace.View, _ Args) int { return memberSteps * v.Len() }
	case "SCAN":
		return func(v *keyspace.View, args Args) int { return memberSteps * min(scanCount(args[2:]), v.Len()) }
	case "HSCAN", "SSCAN", "ZSCAN":
		return func(v *keyspace.View, args Args) int {
			return memberSteps * min(scanCount(args[3:]), weight(v, args[1]))
		}
	case "RESTORE", "RESTORE-ASKING": // it may unpack much, and then fail
		return func(v *keyspace.View, args Args) int { return int(growsByRestore(v, args)) / 16 }
	case "SINTER", "SINTERCARD", "SINTERSTORE", "ZINTER", "ZINTERCARD", "ZINTERSTORE":
		return c.bySources(func(s sizes) int { return s.least * s.keys })
	case "SDIFF", "SDIFFSTORE", "ZDIFF", "ZDIFFSTORE":
		return c.bySources(func(s sizes) int { return min(s.first*s.keys, s.total) })
	case "SORT", "SORT_RO": // it compares, and each option may look up another key
		return func(v *keyspace.View, args Args) int { return memberSteps * weight(v, args[1]) * (2 + len(args)/2) }
	case "SUNION", "SUNIONSTORE", "ZUNION", "ZUNIONSTORE", "BITOP", "DUMP", "PFCOUNT", "PFMERGE":
		return c.bySources(func(s sizes) int { return s.total })
	}
	return nil
}

// sizes are the numbers of members in the keys that a call reads.
type sizes struct{ keys, first, least, total int }

// bySources returns the Walk of a command that goes through so many members of the keys that it reads.
func (c *Command) bySources(members func(sizes) int) Walk {
	return func(v *keyspace.View, args Args) int {
		var room [16]spec.KeyPos
		keys, _ := spec.Keys(room[:0], &c.Command, args)
		if c.Write != nil && len(keys) > 1 {
			keys = keys[1:] // without the destination
		}
		s := sizes{keys: len(keys)}
		for i, k := range keys {
			n := weight(v, args[k.Pos])
			if i == 0 {
				s.first, s.least = n, n
			}
			s.least, s.total = min(s.least, n), s.total+n
		}
		return memberSteps * members(s)
	}
}

// weight is how many members a key holds.
func weight(v *keyspace.View, key []byte) int {
	e, ok := v.Peek(key)
	if !ok {
		return 0
	}
	if c, ok := e.Value().(keyspace.Collection); ok {
		return c.Len()
	}
	if t, ok := e.Text(); ok {
		return t.Len()/pieceOfString + 1
	}
	return 0
}

// scanCount returns the COUNT among the options of SCAN and its like. The last one counts.
func scanCount(options Args) int {
	for i := len(options) - 2; i >= 0; i-- {
		if is(options[i], "COUNT") {
			n, _ := decimal.ParseInt(options[i+1])
			return int(min(max(n, 0), math.MaxInt32))
		}
	}
	return 0
}
