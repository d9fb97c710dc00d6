package check

import (
	"fmt"
	"slices"
	"strings"
)

// This file checks the rule for UNKNOWN: a write that got this answer either never takes effect, or takes effect before
// every write to its keys that is sent after the answer. Until such a write, reads may miss it for any time. A write
// without an answer may take effect at any time.

// AnsweredUnknown reports whether the server answered UNKNOWN. It is false after a retry, because an earlier attempt may
// have had no answer.
func (o *Op) AnsweredUnknown() bool {
	return o.Outcome == Unknown && o.Repeats == 0 && strings.HasPrefix(o.Error, "UNKNOWN ")
}

// mustPrecede reports whether o cannot take effect after the given write.
func (o *Op) mustPrecede(write *Op) bool { return o.AnsweredUnknown() && write.Call > o.Return }

// writes reports whether the operation is ordered like a write, even if it changes nothing. An aborted EXEC is not.
func (o *Op) writes() bool {
	return o.Outcome != Failed && !o.reads() && !(o.Kind == CAS && o.Outcome == OK && o.Result.Nil)
}

// fenceUnknown sets the fence of each event of a key that was answered UNKNOWN. The fence is the call time of the first
// write sent after that answer. The event's end also moves up to the first acknowledgment of such a write, because by
// then the event has taken effect or never will.
func fenceUnknown(list []*event) {
	for _, e := range list {
		if !e.op.AnsweredUnknown() {
			continue
		}
		for _, later := range list {
			if later.op.writes() && e.op.mustPrecede(later.op) {
				e.fence = min(e.fence, later.op.Call)
				if !later.pending {
					e.end = min(e.end, max(later.end, e.call))
				}
			}
		}
	}
}

// checkLate reports each token whose append was answered UNKNOWN, but which comes after a token that was sent after
// that answer.
func (s *txnSet) checkLate(k *list) {
	if k.broken || len(k.order) == 0 {
		return
	}
	latest := k.writer[k.order[0]] // of the writers so far, the one that was called last
	for _, token := range k.order {
		writer := k.writer[token]
		op, other := s.txns[writer].op, s.txns[latest].op
		if op.mustPrecede(other) {
			s.addAnomaly("late write", k, fmt.Sprintf("%q was answered UNKNOWN, and took effect after a write that was sent later", token), writer, latest)
		}
		if op.Call > other.Call {
			latest = writer
		}
	}
}

// lateWrite returns a write whose late effect explains a violation, or nil. It exempts the writes that were answered
// UNKNOWN from the rule, one after the other, until explained accepts the history.
func (k *KeyReport) lateWrite(explained func([]Op) bool) *Op {
	ops := slices.Clone(k.Ops)
	for i := range ops {
		if ops[i].AnsweredUnknown() {
			if ops[i].Error = ""; explained(ops) { // the earlier ones stay exempt, in case several were late
				return &k.Ops[i]
			}
		}
	}
	return nil
}

// UnknownWrites counts the writes that were answered UNKNOWN, in the workloads whose checkers enforce the rule.
type UnknownWrites struct {
	Answered int
	// Checked counts the answered writes that were followed by an acknowledged write to the same key. Only for those
	// can a checker detect a late effect.
	Checked      int
	Routed, HTTP int // of Checked
}

func countUnknown(ops []Op) (u UnknownWrites) {
	ops = slices.DeleteFunc(ops, func(op Op) bool { return deliveries[op.Workload] != nil || !op.writes() })
	lastCall := map[string]int64{} // of the acknowledged writes
	for _, op := range ops {
		for _, key := range op.written() {
			if op.Outcome == OK {
				lastCall[key] = max(lastCall[key], op.Call)
			}
		}
	}
	for _, op := range ops {
		if !op.AnsweredUnknown() {
			continue
		}
		u.Answered++
		if !slices.ContainsFunc(op.written(), func(key string) bool { return lastCall[key] > op.Return }) {
			continue
		}
		u.Checked++
		if op.HTTP {
			u.HTTP++
		} else if op.Routed {
			u.Routed++
		}
	}
	return u
}

// written returns the keys that a write may change.
func (o *Op) written() (keys []string) {
	if o.Kind != Txn {
		return o.Stored()
	}
	for _, s := range o.Steps {
		if s.Kind == Append || s.Kind == RPush {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

// String returns the counts in one line.
func (u UnknownWrites) String() string {
	return fmt.Sprintf("%d writes answered UNKNOWN, %d checked against a later write (%d at routers, %d over HTTP)", u.Answered, u.Checked, u.Routed, u.HTTP)
}
