package command

import (
	"bytes"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/glob"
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
	VisitSteps  = 2  // iterate
	ScanSteps   = 4  // iterate with a scan cursor
	LookupSteps = 5  // look up by name
	RankSteps   = 12 // look up by rank
	ChangeSteps = 20 // insert or delete
)

// CopySteps returns the cost of copying bytes.
func CopySteps(bytes int) int { return bytes / 32 }

// SpendOnReply charges a write command for the bytes in its reply. It does nothing in a script,
// where replies are charged separately.
func SpendOnReply(v *keyspace.View, bytes int) {
	if !v.Scripted {
		v.Spend(CopySteps(bytes))
	}
}

// HashSteps returns the cost of hashing a member or key.
func HashSteps(member []byte) int { return len(member) / 16 }

// SortSteps returns the cost of sorting n items. Counting actual comparisons would tie the cost to
// the Go version.
func SortSteps(n int) int { return n * bits.Len(uint(n)) }

// CompareSteps returns the cost of comparing a and b: one step per block of common prefix.
func CompareSteps(a, b []byte) (steps int) {
	const block = 512
	for len(a) >= block && len(b) >= block && bytes.Equal(a[:block], b[:block]) {
		a, b, steps = a[block:], b[block:], steps+1
	}
	return steps
}

// SpendOnNumbers charges for parsing floating-point arguments.
func SpendOnNumbers(v *keyspace.View, numbers ...[]byte) {
	for _, text := range numbers {
		v.Spend(ParseDoubleSteps(text))
	}
}

// ParseDoubleSteps returns the cost of parsing a double. strconv falls back to arbitrary precision
// for very small numbers and for some long mantissas.
func ParseDoubleSteps(text []byte) int {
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

// ErrOutOfSteps aborts a command that has used up its step budget. Clients never see it, because
// the script's own limit error replaces it.
const ErrOutOfSteps resp.Error = "ERR the script has no steps left"

// Prepay charges for work in advance and fails if that exhausts the budget.
func Prepay(v *keyspace.View, steps int) error {
	if v.Spend(steps); v.Exhausted() {
		return ErrOutOfSteps
	}
	return nil
}

// ChargeVisit charges for iterating over one member and reports whether any step budget remains.
func ChargeVisit(v *keyspace.View) bool {
	v.Spend(VisitSteps)
	return !v.Exhausted()
}

// globBytes is the number of pattern bytes matched per step.
const globBytes = 3

// Matches reports whether name matches a glob pattern. It charges for the work only in a script,
// because patterns occur only in read commands, which are otherwise unmetered. It returns false
// once the step budget is exhausted.
func Matches[T ~string | ~[]byte](v *keyspace.View, pattern string, name T) bool {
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
