package command

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file holds the command costs used by cluster versions before feature.FullStepCosts. These costs
// must never change. They are estimated from key sizes before a command runs. Costs that handlers
// add directly to keyspace.View.Steps apply in all versions.

const (
	// MemberSteps is the cost of visiting a collection member, in steps of 10 ns.
	MemberSteps = 10
	// StringBytesPerMember is the number of string bytes that cost as much as one member.
	StringBytesPerMember = 100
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

// LegacyMemberScan is Command.LegacySteps for HSCAN, SSCAN and ZSCAN.
func LegacyMemberScan(_ *Command, v *keyspace.View, args Args) int {
	_, weight := Measure(v, args[1])
	return MemberSteps * min(ScanCount(args[3:]), weight)
}

// LegacyInter is Command.LegacySteps for an intersection.
func LegacyInter(c *Command, v *keyspace.View, args Args) int {
	return MemberSteps * InterVisits(c, v, args)
}

// LegacyDiff is Command.LegacySteps for a difference.
func LegacyDiff(c *Command, v *keyspace.View, args Args) int {
	return MemberSteps * DiffVisits(c, v, args)
}

// LegacyTotal charges for reading every source key in full.
func LegacyTotal(c *Command, v *keyspace.View, args Args) int {
	return MemberSteps * measureSources(c, v, args).total
}

// legacyMatches is the variant of matches for cluster versions before feature.FullStepCosts. It charges
// only for work beyond the cost of visiting a member.
func legacyMatches[T ~string | ~[]byte](v *keyspace.View, pattern string, name T) bool {
	if v.Steps > maxSearched {
		return false
	}
	ok, examined := glob.MatchWithin(pattern, name, globBytes*maxSearched+StringBytesPerMember+globBytes)
	v.Steps += max(examined-StringBytesPerMember, 0) / globBytes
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
		count, n := Measure(v, args[k.Pos])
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

// Measure returns the number of members at key and the key's weight, a member count in which each
// large member counts as several.
func Measure(v *keyspace.View, key []byte) (members, weight int) {
	e, ok := v.Peek(key)
	if !ok {
		return 0, 0
	}
	if c, ok := e.Value().(keyspace.Collection); ok {
		return c.Len(), max(c.Len(), c.Size()/largeMember)
	}
	if t, ok := e.Text(); ok {
		n := t.Len()/StringBytesPerMember + 1
		return n, n
	}
	return 0, 0
}
