package zset

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// scoreSteps is the cost of inserting or deleting a member in both tables.
const scoreSteps = 50

// LookupSteps returns the cost of finding a member by name, rank or score.
func LookupSteps(z *Set) int {
	if z.Small() {
		return 1 + z.Len()/3
	}
	return command.LookupSteps
}

// changeSteps returns the cost of adding, moving or removing a member.
func changeSteps(z *Set) int {
	if z.Small() {
		return z.Len()/2 + z.Size()/1024
	}
	return scoreSteps
}

// passSteps returns the cost of hashing every member of a set or sorted set and spending each on it.
func passSteps(value keyspace.Value, each int) int64 {
	s, ok := sourceOf(value)
	if !ok {
		return 0
	}
	return int64(s.Len())*int64(each) + int64(value.Size()/16)
}

// repeatedUnionSteps is for ZUNIONSTORE, which adds every member once per mention.
func repeatedUnionSteps(c *spec.Command, v *keyspace.View, args command.Args) (steps int64) {
	command.EachSource(c, args, func(key []byte, mentions []spec.KeyPos) {
		steps += int64(max(len(mentions)-command.FreeMentions, 0)) * passSteps(command.PeekValue(v, key), command.ChangeSteps)
	})
	return steps
}

// repeatedInterSteps is for ZINTERSTORE, which looks up only the members of its smallest input.
func repeatedInterSteps(c *spec.Command, v *keyspace.View, args command.Args) int64 {
	var repeated, lookups, hashing int64
	fewest := math.MaxInt
	command.EachSource(c, args, func(key []byte, mentions []spec.KeyPos) {
		value := command.PeekValue(v, key)
		s, ok := sourceOf(value)
		if !ok {
			fewest, hashing = 0, 0
			return
		}
		if pass := passSteps(value, 0); s.Len() < fewest || s.Len() == fewest && pass > hashing {
			fewest, hashing = s.Len(), pass
		}
		n := int64(max(len(mentions)-command.FreeMentions, 0))
		repeated, lookups = repeated+n, lookups+n*int64(sourceLookupSteps(value))
	})
	return lookups*int64(fewest) + repeated*hashing
}

// selectedRange implements Command.Selects for ZRANGE and its older forms.
func selectedRange(c *command.Command, _ *keyspace.View, e keyspace.Entry, args command.Args) int {
	z, ok := e.Value().(*Set)
	if !ok {
		return 0
	}
	var r zrange
	switch c.Name {
	case "ZRANGE":
		r.generic = true
	case "ZRANGEBYSCORE", "ZREVRANGEBYSCORE":
		r.by, r.reverse = byScore, c.Name == "ZREVRANGEBYSCORE"
	case "ZRANGEBYLEX", "ZREVRANGEBYLEX":
		r.by, r.reverse = byLex, c.Name == "ZREVRANGEBYLEX"
	}
	if r.parse(args[2:]) != nil {
		return 0
	}
	if r.count >= 0 && r.count < command.LongRead { // spare the search
		return int(r.count)
	}
	from, to := r.within(z)
	return to - from
}
