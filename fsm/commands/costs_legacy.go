package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file holds the command costs used by cluster versions before feature.FullStepCosts. These costs
// must never change. They are estimated from key sizes before a command runs. Costs that handlers
// add directly to keyspace.View.Steps apply in all versions.

const (
	// memberSteps is the cost of visiting a collection member, in steps of 10 ns.
	memberSteps = 10
	// stringBytesPerMember is the number of string bytes that cost as much as one member.
	stringBytesPerMember = 100
	// largeMember is the size in bytes above which one member is charged as several.
	largeMember = 400
	// maxSearched caps the steps spent on pattern matching. It is larger than the budget of any
	// script.
	maxSearched = 1 << 28
)

// Walk is a function that returns the steps to charge a script before it runs a command.
type Walk func(*keyspace.View, Args) int

// Walk returns the command's up-front cost function, or nil if it has none.
func (c *Command) Walk() Walk {
	if c.LegacySteps == nil && c.Steps == 0 {
		return nil
	}
	return func(v *keyspace.View, args Args) int {
		switch {
		case v.ClusterVersion >= feature.FullStepCosts:
			return c.Steps
		case c.LegacySteps != nil:
			return c.LegacySteps(c, v, args)
		}
		return 0
	}
}

func legacyKeys(_ *Command, v *keyspace.View, _ Args) int { return memberSteps * v.Len() }

func legacyScan(_ *Command, v *keyspace.View, args Args) int {
	return memberSteps * min(scanCount(args[2:]), v.Len())
}

func legacyMemberScan(_ *Command, v *keyspace.View, args Args) int {
	_, weight := measure(v, args[1])
	return memberSteps * min(scanCount(args[3:]), weight)
}

// legacyRestore charges by decoded size, since a call may decompress a large payload and then fail.
func legacyRestore(_ *Command, v *keyspace.View, args Args) int {
	return int(restoredSize(v, args[3])) / 16
}

// legacySort charges for the comparisons, plus one lookup per option.
func legacySort(_ *Command, v *keyspace.View, args Args) int {
	_, weight := measure(v, args[1])
	return memberSteps * weight * (2 + len(args)/2)
}

func legacyInter(c *Command, v *keyspace.View, args Args) int {
	s := measureSources(c, v, args)
	return memberSteps * s.smallest * s.keys
}

func legacyDiff(c *Command, v *keyspace.View, args Args) int {
	s := measureSources(c, v, args)
	return memberSteps * min(s.first*s.keys, s.total)
}

// legacyTotal charges for reading every source key in full.
func legacyTotal(c *Command, v *keyspace.View, args Args) int {
	return memberSteps * measureSources(c, v, args).total
}

// legacyMatches is the variant of matches for cluster versions before feature.FullStepCosts. It charges
// only for work beyond the cost of visiting a member.
func legacyMatches[T ~string | ~[]byte](v *keyspace.View, pattern string, name T) bool {
	if v.Steps > maxSearched {
		return false
	}
	ok, examined := glob.MatchWithin(pattern, name, globBytes*maxSearched+stringBytesPerMember+globBytes)
	v.Steps += max(examined-stringBytesPerMember, 0) / globBytes
	return ok
}

// sourceSizes summarizes the weights (see measure) of the keys that a call reads. smallest is the
// weight of the key with the fewest members, which is the key that an intersection iterates over.
type sourceSizes struct{ keys, first, smallest, total int }

func measureSources(c *Command, v *keyspace.View, args Args) sourceSizes {
	var buf [16]spec.KeyPos
	keys, _ := spec.Keys(buf[:0], &c.Command, args)
	if c.Write != nil && len(keys) > 1 {
		keys = keys[1:] // skip the destination
	}
	s := sourceSizes{keys: len(keys)}
	fewest := math.MaxInt
	for i, k := range keys {
		count, n := measure(v, args[k.Pos])
		if i == 0 {
			s.first = n
		}
		if count < fewest || count == fewest && n > s.smallest {
			fewest, s.smallest = count, n
		}
		s.total += n
	}
	return s
}

// measure returns the number of members at key and the key's weight, a member count in which each
// large member counts as several.
func measure(v *keyspace.View, key []byte) (members, weight int) {
	e, ok := v.Peek(key)
	if !ok {
		return 0, 0
	}
	if c, ok := e.Value().(keyspace.Collection); ok {
		return c.Len(), max(c.Len(), c.Size()/largeMember)
	}
	if t, ok := e.Text(); ok {
		n := t.Len()/stringBytesPerMember + 1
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
