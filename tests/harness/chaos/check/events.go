package check

import (
	"cmp"
	"slices"
	"strings"
)

// event is an operation as the models see it.
type event struct {
	op      *Op
	pending bool   // outcome unknown: may take effect at any time until end, or never
	arg     string // op.Arg, or unseen
	call    int64
	end     int64
	fence   int64  // the event cannot take effect after a write called at this time or later; see fenceUnknown
	group   int    // of interchangeable pending operations; -1: none
	rank    int    // position in the group, whose operations take effect in order
	longest string // for Append, the longest value read from the key
}

// unseen stands for every value that no operation saw. It contains a byte that no test writes.
const unseen = "\x00unseen"

// events returns the operations of one key as known at time cut. Operations that returned later are
// pending. Operations called later are omitted, as are pending reads, which carry no information.
//
// A pending operation is concurrent with everything after it, so checking time is exponential in
// their number. Three reductions keep it manageable without changing the verdict:
//
//   - If a pending write's value is unique and was read, the write took effect before the first
//     such read returned, so it ends there.
//   - Values that were never read are treated as equal.
//   - Pending operations with the same effect are interchangeable, so they are tried only in call
//     order. k of them then give k+1 choices instead of 2^k.
//
// Appends have a further optimization; see appendStep.
func events(w Workload, ops []Op, cut int64) []*event {
	var list []*event
	for i := range ops {
		op := &ops[i]
		if op.Outcome == Failed || op.Call > cut {
			continue
		}
		e := &event{op: op, arg: op.Arg, call: op.Call, end: op.end(), fence: forever, group: -1}
		if op.Outcome == Unknown || op.Return > cut {
			e.pending, e.end = true, forever
			if op.reads() {
				continue
			}
		}
		list = append(list, e)
	}
	switch w {
	case Register, TTL, Search, HTTP:
		narrowValues(list)
	case Appends, JSON, Ledger:
		narrowTokens(list)
	}
	fenceUnknown(list)
	slices.SortStableFunc(list, func(a, b *event) int { return cmp.Compare(a.call, b.call) })
	chain(list)
	return list
}

// writesValue reports whether the operation stores its argument.
func (e *event) writesValue() bool {
	switch e.op.Kind {
	case Set, SetNX, GetSet, CAS:
		return true
	}
	return false
}

// sees returns the value that the operation definitely observed.
func (e *event) sees() (string, bool) {
	switch e.op.Kind {
	case CAS:
		return e.op.Expect.Text, !e.op.Expect.Nil
	case Get, GetSet:
		return e.op.Result.Text, !e.pending && !e.op.Result.Nil
	case Find:
		return e.op.Arg, !e.pending && e.op.Result.Int > 0
	}
	return "", false
}

// narrowValues ends pending writes where their value was first seen.
func narrowValues(list []*event) {
	writers := make(map[string]int)
	seen := make(map[string]int64) // earliest return of an operation that observed the value
	for _, e := range list {
		if e.writesValue() {
			writers[e.op.Arg]++
		}
		if v, ok := e.sees(); ok {
			end := e.end
			if before, again := seen[v]; again {
				end = min(end, before)
			}
			seen[v] = end
		}
	}
	for _, e := range list {
		if !e.pending || !e.writesValue() {
			continue
		}
		switch end, ok := seen[e.op.Arg]; {
		case !ok:
			e.arg = unseen
		case writers[e.op.Arg] == 1 && end >= e.call:
			e.end = end
		}
	}
}

// narrowTokens is narrowValues for tokens. Tokens are never removed, so a token missing from the
// last read was appended after it.
func narrowTokens(list []*event) {
	noteLongest(list)
	width := tokenWidth(list)
	if width == 0 {
		return
	}
	seen := make(map[string]int64)
	var lastRead int64
	for _, e := range list {
		if e.op.Kind != Get {
			continue
		}
		lastRead = max(lastRead, e.call)
		for _, token := range cutTokens(e.op.Result.Text, width) {
			if end, ok := seen[token]; !ok || e.end < end {
				seen[token] = e.end
			}
		}
	}
	for _, e := range list {
		if !e.pending {
			continue
		}
		end, ok := seen[e.op.Arg]
		switch {
		case !ok:
			e.call, e.arg = max(e.call, lastRead), strings.Repeat("?", width)
		case end >= e.call:
			e.end = end
		}
	}
}

// noteLongest stores the longest value read in each append event.
func noteLongest(list []*event) {
	longest := ""
	for _, e := range list {
		if e.op.Kind == Get && len(e.op.Result.Text) > len(longest) {
			longest = e.op.Result.Text
		}
	}
	for _, e := range list {
		e.longest = longest
	}
}

// tokenWidth returns the common width of all tokens, or 0 if widths differ or a token repeats.
func tokenWidth(list []*event) int {
	width := 0
	tokens := make(map[string]bool)
	for _, e := range list {
		if e.op.Kind != Append {
			continue
		}
		if width == 0 {
			width = len(e.op.Arg)
		}
		if len(e.op.Arg) != width || tokens[e.op.Arg] {
			return 0
		}
		tokens[e.op.Arg] = true
	}
	return width
}

// cutTokens splits s into chunks of the given width. The last may be shorter.
func cutTokens(s string, width int) []string {
	tokens := make([]string, 0, len(s)/width+1)
	for ; len(s) > width; s = s[width:] {
		tokens = append(tokens, s[:width])
	}
	if s != "" {
		tokens = append(tokens, s)
	}
	return tokens
}

// chain groups pending operations that have the same effect, end and fence. list must be in call order.
func chain(list []*event) {
	type effect struct {
		kind        Kind
		arg, expect string
		nothing     bool // expect is nil
		ttl         int64
		end, fence  int64
	}
	groups := make(map[effect][]*event)
	var order []effect // makes group numbering deterministic
	for _, e := range list {
		if !e.pending {
			continue
		}
		kind := e.op.Kind
		if kind == GetSet {
			kind = Set // the reply is unknown
		}
		f := effect{kind, e.arg, e.op.Expect.Text, e.op.Expect.Nil, int64(e.op.TTL), e.end, e.fence}
		if groups[f] == nil {
			order = append(order, f)
		}
		groups[f] = append(groups[f], e)
	}
	number := 0
	for _, f := range order {
		members := groups[f]
		if len(members) < 2 {
			continue
		}
		for rank, e := range members {
			e.group, e.rank = number, rank
		}
		number++
	}
}
