package commands

import (
	"bytes"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/internal/zset"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// Work is measured in steps of about 10 ns. The code that invokes a handler charges for the
// command's arguments, for the bytes it writes and, in a script, for its reply. The handler charges
// for all other work with keyspace.View.Spend. This file holds the costs that handlers share. They
// are set to about half the measured time, which a timing test in package fsm verifies.
//
// Costs determine where a script or log entry is cut off. They must not depend on the reply Writer
// or on memory layout, and changing one requires a new cluster version.

// Per-member costs.
const (
	visitSteps  = 2  // iterate
	scanSteps   = 4  // iterate with a scan cursor
	lookupSteps = 5  // look up by name
	rankSteps   = 12 // look up by rank
	changeSteps = 20 // insert or delete
	scoreSteps  = 50 // insert or delete in both tables of a sorted set
)

func copySteps(bytes int) int { return bytes / 32 }

// spendOnReply charges a write command for the bytes in its reply. It does nothing in a script,
// where replies are charged separately.
func spendOnReply(v *keyspace.View, bytes int) {
	if !v.Scripted {
		v.Spend(copySteps(bytes))
	}
}

// hashSteps returns the cost of hashing a member or key.
func hashSteps(member []byte) int { return len(member) / 16 }

// sortSteps returns the cost of sorting n items. Counting actual comparisons would tie the cost to
// the Go version.
func sortSteps(n int) int { return n * bits.Len(uint(n)) }

// compareSteps returns the cost of comparing a and b: one step per block of common prefix.
func compareSteps(a, b []byte) (steps int) {
	const block = 512
	for len(a) >= block && len(b) >= block && bytes.Equal(a[:block], b[:block]) {
		a, b, steps = a[block:], b[block:], steps+1
	}
	return steps
}

// setLookupSteps returns the cost of a membership test, which is linear in a small set.
func setLookupSteps(s keyspace.SetValue) int {
	if s.Small() && !s.Ints() {
		return 1 + s.Len()/6
	}
	return lookupSteps
}

// setChangeSteps returns the cost of adding or removing a member.
func setChangeSteps(s keyspace.SetValue) int {
	if s.Small() {
		return setLookupSteps(s) + s.Size()/1024
	}
	return changeSteps
}

// setRankSteps returns the cost of finding a member by rank.
func setRankSteps(s keyspace.SetValue) int {
	if s.Small() {
		return setLookupSteps(s)
	}
	return rankSteps
}

// zsetLookupSteps returns the cost of finding a member by name, rank or score.
func zsetLookupSteps(z *zset.Set) int {
	if z.Small() {
		return 1 + z.Len()/3
	}
	return lookupSteps
}

// zsetChangeSteps returns the cost of adding, moving or removing a member.
func zsetChangeSteps(z *zset.Set) int {
	if z.Small() {
		return z.Len()/2 + z.Size()/1024
	}
	return scoreSteps
}

// spendOnNumbers charges for parsing floating-point arguments.
func spendOnNumbers(v *keyspace.View, numbers ...[]byte) {
	for _, text := range numbers {
		v.Spend(parseDoubleSteps(text))
	}
}

// parseDoubleSteps returns the cost of parsing a double. strconv falls back to arbitrary precision
// for very small numbers and for some long mantissas.
func parseDoubleSteps(text []byte) int {
	const slow, maxFastLen = 1000, 40
	n := len(text)
	switch {
	case n > maxFastLen && bytes.IndexByte([]byte("0123456789+-.("), text[0]) >= 0:
		return n / 4
	case n > 5 && text[n-5]|0x20 == 'e' && text[n-4] == '-' && text[n-3] == '3':
		return slow
	}
	return 0
}

// errOutOfSteps aborts a command that has used up its step budget. Clients never see it, because
// the script's own limit error replaces it.
const errOutOfSteps resp.Error = "ERR the script has no steps left"

// prepay charges for work in advance and fails if that exhausts the budget.
func prepay(v *keyspace.View, steps int) error {
	if v.Spend(steps); v.Exhausted() {
		return errOutOfSteps
	}
	return nil
}

// chargeVisit charges for iterating over one member and reports whether any step budget remains.
func chargeVisit(v *keyspace.View) bool {
	v.Spend(visitSteps)
	return !v.Exhausted()
}

// globBytes is the number of pattern bytes matched per step.
const globBytes = 3

// matches reports whether name matches a glob pattern. It charges for the work only in a script,
// because patterns occur only in read commands, which are otherwise unmetered. It returns false
// once the step budget is exhausted.
func matches[T ~string | ~[]byte](v *keyspace.View, pattern string, name T) bool {
	switch {
	case pattern == "*":
		return true
	case !v.Scripted:
		return glob.Match(pattern, name)
	case v.ClusterVersion < feature.FullStepCosts:
		return legacyMatches(v, pattern, name)
	case v.Exhausted():
		return false
	}
	ok, examined := glob.MatchWithin(pattern, name, globBytes*(v.StepsLeft+1))
	v.Spend(examined / globBytes)
	return ok
}
