package check

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/raftkv/raftkv/tests/support/tier"
)

func answered(o *Op) { o.Outcome, o.Result, o.Error = Unknown, Value{}, "UNKNOWN the outcome" }

// TestUnknownPrecedesLaterWrites checks each history as it is, and with broken connections instead of the answers. The
// latter are all legal.
func TestUnknownPrecedesLaterWrites(t *testing.T) {
	text, n := TextValue, IntValue
	var (
		pending = at(0, 10, Set, "pending", ok).with(answered)
		paid    = at(20, 21, Set, "paid", ok)
		incr    = at(0, 10, Incr, "", Value{}).with(answered)
		a       = at(0, 10, Append, "a", Value{}).with(answered)
	)
	read := func(from int64, value string) Op { return at(from, from+1, Get, "", text(value)) }
	for _, tt := range []struct {
		name     string
		workload Workload
		late     bool
		ops      []Op
	}{
		{"never applied", Register, false, []Op{pending, paid, read(30, "paid")}},
		{"applied before the later write", Register, false, []Op{pending, at(20, 21, GetSet, "paid", text("pending"))}},
		{"visible only to a later read", Register, false, []Op{pending, at(12, 13, Get, "", NilValue()), read(15, "pending"), paid}},
		{"applied while the later write is in flight", Register, false, []Op{
			pending, at(20, 40, Set, "paid", ok), at(22, 23, Get, "", NilValue()), read(25, "pending"), read(50, "paid"),
		}},
		{"after a write that was sent before the answer", Register, false, []Op{pending, at(9, 21, Set, "paid", ok), read(25, "paid"), read(30, "pending")}},
		{"after a refused write", Register, false, []Op{pending, paid.with(failed), at(25, 26, Get, "", NilValue()), read(30, "pending")}},
		{"after an aborted EXEC", Register, false, []Op{
			pending, at(20, 21, CAS, "paid", NilValue()).with(expecting(NilValue())), at(25, 26, Get, "", NilValue()), read(30, "pending"),
		}},
		{"the later write is never applied", Register, false, []Op{pending, paid.with(unknown), read(30, "pending")}},
		{"an earlier attempt had no answer", HTTP, false, []Op{pending.with(func(o *Op) { o.Repeats = 1 }), paid, read(30, "pending")}},
		{"overwrites", Register, true, []Op{pending, paid, read(30, "pending")}},
		{"overwrites over HTTP", HTTP, true, []Op{pending, paid, read(30, "pending")}},
		{"overwrites a key that may expire", TTL, true, []Op{pending, paid, read(30, "pending")}},
		{"overwrites a write that is in flight", Register, true, []Op{pending, at(20, 40, Set, "paid", ok), read(22, "paid"), read(25, "pending")}},
		{"overwrites an unknown write", Register, true, []Op{pending, paid.with(unknown), read(25, "paid"), read(30, "pending")}},
		{"undoes a deletion", Register, true, []Op{pending, at(20, 21, Del, "", n(0)), read(30, "pending")}},
		{"deletes", Register, true, []Op{at(0, 10, Del, "", Value{}).with(answered), paid, at(30, 31, Exists, "", n(0))}},

		{"one of two increments", Counter, false, []Op{incr, incr, at(20, 21, Incr, "", n(2)), read(30, "2")}},
		{"the late increment had no answer", Counter, false, []Op{
			at(0, 5, Incr, "", Value{}).with(unknown), incr, at(20, 21, Incr, "", n(2)), read(30, "3"),
		}},
		{"a late increment", Counter, true, []Op{incr, incr, at(20, 21, Incr, "", n(2)), read(30, "3")}},

		{"a token in its place", Appends, false, []Op{a, at(20, 21, Append, "b", n(2)), read(30, "ab")}},
		{"a lost token", Appends, false, []Op{a, at(20, 21, Append, "b", n(1)), read(30, "b")}},
		{"a late token", Appends, true, []Op{a, at(20, 21, Append, "b", n(1)), read(30, "ba")}},
		{"a late token that only a length shows", Appends, true, []Op{a, at(20, 21, Append, "b", n(1)), at(30, 31, Append, "c", n(3))}},

		{"a transaction in its place", ListAppend, false, []Op{
			tx(0, 10, app("k", "a", 0)).with(answered), tx(12, 13, get("k", "")), tx(20, 21, app("k", "b", 2)), read(30, "ab"),
		}},
		{"a concurrent transaction", ListAppend, false, []Op{tx(0, 10, app("k", "a", 0)).with(answered), tx(9, 21, app("k", "b", 1)), read(30, "ba")}},
		{"a late transaction", ListAppend, true, []Op{
			tx(0, 10, app("k", "a", 0)).with(answered), tx(20, 21, app("k", "b", 1)), tx(5, 25, app("k", "c", 2)), read(30, "bca"),
		}},
	} {
		report := Check(t.Context(), recorded(tt.workload, Meta{}, tt.ops...), time.Minute)
		if summary := report.Summary(); report.OK() == tt.late || strings.Contains(summary, "late write") != tt.late {
			t.Errorf("%s: want a late write: %v, got\n%s", tt.name, tt.late, summary)
		}
		for i := range tt.ops {
			tt.ops[i].Error = "EOF"
		}
		if report := Check(t.Context(), recorded(tt.workload, Meta{}, tt.ops...), time.Minute); !report.OK() {
			t.Errorf("%s, without answers: got\n%s", tt.name, report.Summary())
		}
	}
}

// The reductions in events must not change a verdict. The random store applies unknown writes at any later time, so some
// of its histories break the rule.
func TestReductionsKeepTheRuleForUnknown(t *testing.T) {
	for _, w := range []Workload{Register, Counter, Appends} {
		m, _ := modelOf(w, TTLBounds{})
		verdicts := map[bool]int{}
		for seed := range tier.Size[uint64](100, 500) {
			s := &keyStore{rng: rand.New(rand.NewPCG(seed, 0))}
			ops := s.history(w, 16, load{clients: 1 + int(seed%4), unknown: 0.3})
			for i := range ops {
				if ops[i].Outcome == Unknown && s.rng.IntN(3) == 0 {
					answered(&ops[i])
				}
			}
			got, want := m.check(events(w, ops, forever), time.Minute) == porcupine.Ok, legal(m, m.init, nil, ops)
			if verdicts[want]++; got != want {
				t.Fatalf("%s, seed %d: got legal = %v, want %v", w, seed, got, want)
			}
		}
		if len(verdicts) < 2 {
			t.Errorf("%s: got the verdicts %v, want both", w, verdicts)
		}
	}
}

// legal tries every order in which the remaining operations can follow the applied writes.
func legal(m model, state any, applied, remaining []Op) bool {
	if !slices.ContainsFunc(remaining, func(op Op) bool { return op.Outcome == OK }) {
		return true
	}
	for i, op := range remaining {
		if op.Outcome == Unknown && op.reads() ||
			slices.ContainsFunc(remaining, func(other Op) bool { return other.end() < op.Call }) ||
			slices.ContainsFunc(applied, func(other Op) bool { return other.writes() && op.mustPrecede(&other) }) {
			continue
		}
		next, possible := m.step(state, &event{op: &op, arg: op.Arg, pending: op.Outcome == Unknown})
		if possible && legal(m, next, append(slices.Clip(applied), op), slices.Concat(remaining[:i], remaining[i+1:])) {
			return true
		}
	}
	return false
}

func TestUnknownWritesAreCounted(t *testing.T) {
	write := at(0, 10, Set, "a", ok)
	got := Check(t.Context(), recorded(Register, Meta{},
		write.with(answered),
		write.with(answered).with(func(o *Op) { o.Routed = true }),
		write.with(answered).with(func(o *Op) { o.HTTP = true }),
		write.with(answered).with(func(o *Op) { o.Key = "other" }),
		write.with(unknown),
		at(0, 10, Get, "", Value{}).with(answered),
		at(20, 21, Set, "b", ok),
	), time.Minute).Unknown
	if want := (UnknownWrites{Answered: 4, Checked: 3, Routed: 1, HTTP: 1}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
