package command

import (
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// LongRead is the number of visits from which a read counts as long. They take about 2 ms.
const LongRead = 20_000

// Visits estimates, in logarithmic time, how many keys or members a call of a Read command visits.
// A large member counts as several. A result below LongRead is only an upper bound.
//
// The estimate decides where and when a read runs, never what it returns, so it is not replicated
// behavior. It changes v's counters.
func (c *Command) Visits(v *keyspace.View, args Args) int {
	if c.isCostlyToParse(args) {
		return LongRead
	}
	if c.CountVisits != nil {
		return c.CountVisits(c, v, args)
	}
	if len(c.Keys) != 1 || c.Keys[0].KeyCount || c.Keys[0].Last != 0 {
		return measureSources(c, v, args).total
	}
	key := args[c.Keys[0].Index]
	members, weight := Measure(v, key)
	if weight < LongRead || members == 0 || c.Selects == nil {
		return weight
	}
	e, _ := v.Peek(key)
	return int(int64(min(c.Selects(c, v, e, args), members)) * int64(weight) / int64(members))
}

// ReplySize roughly estimates the bytes of a read's reply, including the memory for computing it. For a
// write, it estimates those of reading all its keys. Like Visits, it is not replicated behavior.
func (c *Command) ReplySize(v *keyspace.View, args Args) int64 {
	const perMember = 64
	var buf [4]spec.KeyPos
	keys, _ := spec.Keys(buf[:0], &c.Command, args)
	var size, members int64
	for _, key := range keys {
		if e, ok := v.Peek(args[key.Pos]); ok {
			n := 1
			if e.Type() != keyspace.String { // a string may be on disk, and its size is enough
				if value, is := e.Value().(keyspace.Collection); is {
					n = value.Len()
				}
			}
			size, members = size+int64(e.Size()), members+int64(n)
		}
	}
	selected := members
	switch {
	case c.Read == nil:
		if c.Expands != nil && !c.ReadsSourceKey() && c.Group != spec.Generic && c.Group != spec.Server {
			size += c.Expands(v, args) // zero fill
		}
	case c.CallPattern != nil && c.CallPattern(args) != 0: // may name any values, any number of times
		return math.MaxInt32
	case c.Unbounded != nil && c.Unbounded(args), c.isCostlyToParse(args):
		return math.MaxInt32
	case c.RepliesWhole:
		return size
	case c.Group == spec.String || c.Group == spec.Bitmap:
	case c.Flags&spec.Fast != 0:
		selected = int64(len(args) - 2)
	default:
		selected = int64(c.Visits(v, args))
	}
	return selected * (size/max(members, 1) + perMember)
}

// RangeLen returns the length of a range of indexes among n elements.
func RangeLen(start, stop []byte, n int) int {
	r, _ := ParseRange(start, stop)
	from, to := r.Within(n)
	return to - from
}

// OneVisit is Command.CountVisits for a command that takes constant or logarithmic time.
func OneVisit(*Command, *keyspace.View, Args) int { return 1 }

// RandomVisits is Command.CountVisits for a command of the form "key [count]" that picks members at random.
func RandomVisits(_ *Command, v *keyspace.View, args Args) int {
	if len(args) == 2 {
		return 1
	}
	n, _ := decimal.ParseInt(args[2])
	if n < 0 { // with repetition, whatever the size
		return int(-max(n, -math.MaxInt32))
	}
	members, _ := Measure(v, args[1])
	return int(min(n, int64(members)))
}

// InterVisits is Command.CountVisits for an intersection.
func InterVisits(c *Command, v *keyspace.View, args Args) int {
	s := measureSources(c, v, args)
	return s.smallest * s.keys
}

// DiffVisits is Command.CountVisits for a difference.
func DiffVisits(c *Command, v *keyspace.View, args Args) int {
	s := measureSources(c, v, args)
	return min(s.first*s.keys, s.total)
}

// ScannedMembers is Command.Selects for a command of the form "key cursor [COUNT count]".
func ScannedMembers(_ *Command, _ *keyspace.View, _ keyspace.Entry, args Args) int {
	return ScanCount(args[3:])
}
