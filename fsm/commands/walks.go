package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file holds the costs of cluster versions before feature.Prices, which must never change.
// They are estimated from key sizes before a command runs. Costs that handlers add directly to
// keyspace.View.Searched apply in all versions.

const (
	// memberSteps is the cost of visiting a collection member, in steps of 10 ns.
	memberSteps = 10
	// stringBytesPerMember is the number of string bytes that cost as much as one member.
	pieceOfString = 100
	// largeMember is the size above which a member counts as several.
	largeMember = 400
	// maxSearched exceeds the budget of any script.
	maxSearched = 1 << 28
)

// Walk returns the steps charged to a script before a call runs.
type Walk func(*keyspace.View, Args) int

// Walk returns the command's up-front cost function, or nil if it has none.
func (c *Command) Walk() Walk {
	estimate, fixed := c.walkBefore8(), c.Steps
	if estimate == nil && fixed == 0 {
		return nil
	}
	return func(v *keyspace.View, args Args) int {
		switch {
		case v.ClusterVersion >= feature.Prices:
			return fixed
		case estimate != nil:
			return estimate(v, args)
		}
		return 0
	}
}

func (c *Command) walkBefore8() Walk {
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
		return func(v *keyspace.View, args Args) int { return int(restoredSize(v, args[3])) / 16 }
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

// legacyMatches is matches before feature.Prices. It charges only for work beyond the cost of
// visiting a member.
func matchesBefore8[T ~string | ~[]byte](v *keyspace.View, pattern string, name T) bool {
	if v.Searched > maxSearched {
		return false
	}
	ok, looked := glob.MatchWithin(pattern, name, globBytes*maxSearched+pieceOfString+globBytes)
	v.Searched += max(looked-pieceOfString, 0) / globBytes
	return ok
}

// sourceSizes summarizes the weights of the keys that a call reads. smallest is the weight of the
// key with the fewest members, which an intersection iterates over.
type sizes struct{ keys, first, least, total int }

// bySources returns the Walk of a command that goes through so many members of the keys that it reads.
func (c *Command) bySources(members func(sizes) int) Walk {
	return func(v *keyspace.View, args Args) int {
		var room [16]spec.KeyPos
		keys, _ := spec.Keys(room[:0], &c.Command, args)
		if c.Write != nil && len(keys) > 1 {
			keys = keys[1:] // skip the destination
		}
		s := sizes{keys: len(keys)}
		fewest := math.MaxInt
		for i, k := range keys {
			count, n := measure(v, args[k.Pos])
			if i == 0 {
				s.first = n
			}
			if count < fewest || count == fewest && n > s.least {
				fewest, s.least = count, n
			}
			s.total += n
		}
		return memberSteps * members(s)
	}
}

func weight(v *keyspace.View, key []byte) int {
	_, n := measure(v, key)
	return n
}

// measure returns the member count of key and its weight, which also accounts for large members.
func measure(v *keyspace.View, key []byte) (members, weight int) {
	e, ok := v.Peek(key)
	if !ok {
		return 0, 0
	}
	if c, ok := e.Value().(keyspace.Collection); ok {
		return c.Len(), max(c.Len(), c.Size()/largeMember)
	}
	if t, ok := e.Text(); ok {
		n := t.Len()/pieceOfString + 1
		return n, n
	}
	return 0, 0
}

// scanCount returns the value of the last COUNT in a scan's options, or 0.
func scanCount(options Args) int {
	for i := len(options) - 2; i >= 0; i-- {
		if is(options[i], "COUNT") {
			n, _ := decimal.ParseInt(options[i+1])
			return int(min(max(n, 0), math.MaxInt32))
		}
	}
	return 0
}
