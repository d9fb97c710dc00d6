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

// The caller of a command charges for its arguments, for the bytes that it writes, and in a script
// for its reply. The handler reports all other work with keyspace.View.Spend, in steps of 10 ns.
// This file has the prices that several commands share. They aim at half of the measured cost, and
// fsm/prices_timing_test.go checks them.
//
// Prices decide where a script or an entry ends. So they must not depend on the reply's Writer or
// on how values lie in memory, and a change needs a new cluster version.

// Prices per member.
const (
	visitSteps  = 2  // to pass it in an iteration
	scanSteps   = 4  // to pass it in a scan
	lookupSteps = 5  // to find it in a table
	rankSteps   = 12 // to find it by its rank
	changeSteps = 20 // to add it to a table, or to remove it
	scoreSteps  = 50 // the same for both tables of a sorted set
)

// copySteps is the price of copying bytes.
func copySteps(bytes int) int { return bytes / 32 }

// spendOnReply pays for bytes in the reply of a write. A script pays for all replies itself.
func spendOnReply(v *keyspace.View, bytes int) {
	if !v.Scripted {
		v.Spend(copySteps(bytes))
	}
}

// hashSteps is the price of hashing a member or a key.
func hashSteps(member []byte) int { return len(member) / 16 }

// sortSteps is the price of sorting n items. Counting the comparisons would tie the price to the
// version of Go.
func sortSteps(n int) int { return n * bits.Len(uint(n)) }

// compareSteps is the price of comparing two strings: one step for each block of their common prefix.
func compareSteps(a, b []byte) (steps int) {
	const block = 512
	for len(a) >= block && len(b) >= block && bytes.Equal(a[:block], b[:block]) {
		a, b, steps = a[block:], b[block:], steps+1
	}
	return steps
}

// setLookupSteps is the price of finding a member. A small set is searched from its start.
func setLookupSteps(s keyspace.SetValue) int {
	if s.Small() && !s.Ints() {
		return 1 + s.Len()/6
	}
	return lookupSteps
}

// setChangeSteps is the price of adding or removing a member.
func setChangeSteps(s keyspace.SetValue) int {
	if s.Small() {
		return setLookupSteps(s) + s.Size()/1024
	}
	return changeSteps
}

// setRankSteps is the price of finding a member by its rank.
func setRankSteps(s keyspace.SetValue) int {
	if s.Small() {
		return setLookupSteps(s)
	}
	return rankSteps
}

// zsetLookupSteps is the price of finding a member by name, rank or score.
func zsetLookupSteps(z *zset.Set) int {
	if z.Small() {
		return 1 + z.Len()/3
	}
	return lookupSteps
}

// zsetChangeSteps is the price of adding, moving or removing a member.
func zsetChangeSteps(z *zset.Set) int {
	if z.Small() {
		return z.Len()/2 + z.Size()/1024
	}
	return scoreSteps
}

// spendOnNumbers pays for parsing the arguments that are doubles.
func spendOnNumbers(v *keyspace.View, numbers ...[]byte) {
	for _, text := range numbers {
		v.Spend(parseDoubleSteps(text))
	}
}

// parseDoubleSteps is the price of parsing a double. strconv needs arbitrary precision near the lower
// end of the range, and for some numbers with many digits.
func parseDoubleSteps(text []byte) int {
	const slow, longestUsual = 1000, 40
	n := len(text)
	switch {
	case n > longestUsual && bytes.IndexByte([]byte("0123456789+-.("), text[0]) >= 0:
		return n / 4
	case n > 5 && text[n-5]|0x20 == 'e' && text[n-4] == '-' && text[n-3] == '3':
		return slow
	}
	return 0
}

// errOutOfSteps ends a command whose View is Exhausted. No client sees it: the script's limit
// replaces it.
const errOutOfSteps resp.Error = "ERR the script has no steps left"

// prepay spends steps on work that is yet to be done, and fails if the script cannot afford it.
func prepay(v *keyspace.View, steps int) error {
	if v.Spend(steps); v.Exhausted() {
		return errOutOfSteps
	}
	return nil
}

// visit pays for passing a member, and reports whether the command may go on.
func visit(v *keyspace.View) bool {
	v.Spend(visitSteps)
	return !v.Exhausted()
}

// globBytes is how many bytes of a pattern a match examines in a step.
const globBytes = 3

// matches is for the commands that take a pattern, and "*" for everything. Only reads do, so only
// scripts pay. Once a script cannot pay, nothing matches.
func matches[T ~string | ~[]byte](v *keyspace.View, pattern string, name T) bool {
	switch {
	case pattern == "*":
		return true
	case !v.Scripted:
		return glob.Match(pattern, name)
	case v.ClusterVersion < feature.Prices:
		return matchesBefore8(v, pattern, name)
	case v.Exhausted():
		return false
	}
	ok, looked := glob.MatchWithin(pattern, name, globBytes*(v.StepsLeft+1))
	v.Spend(looked / globBytes)
	return ok
}
