package check

import (
	"context"
	"strings"
	"testing"
	"time"
)

// The summary counts forwarded and retried operations.
func TestForwardedAndRepeatedAreCounted(t *testing.T) {
	h := NewHistory(Meta{})
	h.AddFault(mark(Leading, 0, 15))
	for i, op := range []Op{
		{Kind: Incr, Outcome: OK, Result: IntValue(1), Node: "node2"},
		{Kind: Incr, Outcome: OK, Result: IntValue(2), Node: "node1", Forwarded: true}, // while it leads
		{Kind: Incr, Outcome: OK, Result: IntValue(3), Node: "node1", Forwarded: true, Repeats: 2},
		{Kind: Get, Outcome: OK, Result: TextValue("3"), Node: "node2", Forwarded: true},
		{Kind: Incr, Outcome: Failed, Error: "CLUSTERDOWN no leader", Node: "node2", Forwarded: true},
		{Kind: Incr, Outcome: Unknown, Error: "UNKNOWN the outcome", Node: "node2", Forwarded: true},
		{Kind: Incr, Outcome: Unknown, Error: "EOF", Node: "node2", Forwarded: true},
	} {
		op.Workload, op.Key, op.Call, op.Return = Once, "k", int64(i)*10e6, int64(i)*10e6+1
		h.Record(op)
	}
	summary := Check(context.Background(), h, time.Minute).Summary()
	for _, want := range []string{
		"5 operations at followers, 1 more at leaders: 2 ok (1 writes), 1 failed, 2 unknown (1 answered UNKNOWN",
		"1 ok; 1 sent again after an unknown outcome",
	} {
		if !strings.Contains(summary, want) {
			t.Errorf("no %q in:\n%s", want, summary)
		}
	}
}

// A retried increment counts once, and the audit requires the exact total.
func TestOnceIsExact(t *testing.T) {
	h := NewHistory(Meta{})
	h.Record(during(0, 1, Once, Op{Kind: Incr, Key: "k", Result: IntValue(1)}))
	h.Record(during(2, 3, Once, Op{Kind: Incr, Key: "k", Result: IntValue(2), Repeats: 1}))
	for count, want := range map[string]bool{"1": false, "2": true, "3": false} {
		if report := Audit(h, map[string]Final{"node1": {"k": TextValue(count)}}); report.OK() != want {
			t.Errorf("a count of %s: %s", count, report)
		}
	}
}
