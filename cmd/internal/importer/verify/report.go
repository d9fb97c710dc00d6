package verify

import (
	"fmt"
	"maps"
	"slices"
)

// Report is the state of a comparison.
type Report struct {
	// Keys counts the source's keys that the pass has listed, and Passed is set once the pass is over.
	Keys   int64
	Passed bool
	// Pending counts the keys that are waiting to be compared, and Deferred the large keys that are not due yet.
	Pending, Deferred int
	// Final is set once nothing is left to compare after Finish.
	Final bool

	Repaired int64
	// Differing counts the differences that could not be repaired, and Difference describes one.
	Differing  int64
	Difference string
	// Unchecked lists what was not compared, and why.
	Unchecked []string
}

// Add adds the report for another master.
func (r Report) Add(other Report) Report {
	r.Keys, r.Pending, r.Repaired = r.Keys+other.Keys, r.Pending+other.Pending, r.Repaired+other.Repaired
	r.Deferred += other.Deferred
	r.Passed, r.Final = r.Passed && other.Passed, r.Final && other.Final
	if r.Differing += other.Differing; r.Difference == "" {
		r.Difference = other.Difference
	}
	for _, what := range other.Unchecked {
		if !slices.Contains(r.Unchecked, what) {
			r.Unchecked = append(slices.Clip(r.Unchecked), what)
		}
	}
	return r
}

const (
	// maxRepairsListed limits the repairs that are printed.
	maxRepairsListed = 100
	// maxFindings limits the keys that are printed and remembered as differing, and those remembered as unreadable.
	maxFindings = 10_000
)

// results collects and prints the outcomes of comparisons.
type results struct {
	printf func(format string, args ...any)

	listed, repairs  int64
	differing, blind findings
	skipped          []string
}

// findings holds a description for each of a set of keys.
type findings struct {
	byKey   map[key]string
	dropped int64 // beyond maxFindings; a later comparison cannot clear these
}

// add reports whether it has stored a new description.
func (f *findings) add(k key, text string) bool {
	old, known := f.byKey[k]
	if !known && len(f.byKey) == maxFindings {
		f.dropped++
		return false
	}
	if f.byKey == nil {
		f.byKey = make(map[key]string)
	}
	f.byKey[k] = text
	return old != text
}

// summary returns the number of keys and one description.
func (f *findings) summary() (n int64, example string) {
	for _, example = range f.byKey {
		break
	}
	return int64(len(f.byKey)) + f.dropped, example
}

func (r *results) equal(k key) {
	delete(r.differing.byKey, k)
	delete(r.blind.byKey, k)
}

func (r *results) repaired(what string) {
	if r.repairs++; r.repairs <= maxRepairsListed {
		r.printf("Repaired from the source: %s.", what)
	} else if r.repairs == maxRepairsListed+1 {
		r.printf("Further repairs are only counted.")
	}
}

func (r *results) differs(k key, what string) {
	delete(r.blind.byKey, k)
	if text := k.String() + " " + what; r.differing.add(k, text) {
		r.printf("Cannot repair: %s.", text)
	}
}

func (r *results) unreadable(k key, err error) {
	if text := fmt.Sprintf("%s (%v)", k, err); r.blind.add(k, text) && len(r.blind.byKey) <= maxRepairsListed {
		r.printf("Cannot compare %s.", text)
	}
}

// skip records that a whole class of things is not compared.
func (r *results) skip(what string) {
	if !slices.Contains(r.skipped, what) {
		r.skipped = append(r.skipped, what)
		r.printf("Cannot compare %s.", what)
	}
}

// open returns the keys that are not known to be equal.
func (r *results) open() []key {
	return slices.AppendSeq(slices.Collect(maps.Keys(r.differing.byKey)), maps.Keys(r.blind.byKey))
}

func (r *results) isOpen(k key) bool { return r.differing.byKey[k] != "" || r.blind.byKey[k] != "" }

func (r *results) report() Report {
	report := Report{Keys: r.listed, Repaired: r.repairs, Unchecked: slices.Clip(r.skipped)}
	report.Differing, report.Difference = r.differing.summary()
	switch n, example := r.blind.summary(); {
	case n == 1:
		report.Unchecked = append(report.Unchecked, example)
	case n > 1:
		report.Unchecked = append(report.Unchecked, fmt.Sprintf("%s and %d more", example, n-1))
	}
	return report
}
