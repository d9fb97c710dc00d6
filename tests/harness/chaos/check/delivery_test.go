package check

import (
	"context"
	"slices"
	"testing"
	"time"
)

// during returns an acknowledged operation of a workload during [from, to] ms.
func during(from, to int64, w Workload, op Op) Op {
	op.Workload, op.Outcome, op.Call, op.Return = w, OK, from*1e6, to*1e6
	return op
}

// broken makes an operation's outcome unknown.
func broken(why Broken) func(*Op) {
	return func(o *Op) { o.Outcome, o.Broken, o.Result, o.Node = Unknown, why, Value{}, "node1" }
}

// mark returns an event on a node during [from, to] ms.
func mark(kind string, from, to int64) Fault {
	return Fault{Node: "node1", Kind: kind, From: from * 1e6, To: to * 1e6}
}

// delivery is a history whose verdict is known.
type delivery struct {
	name  string
	want  string // the only anomaly; "" for none
	ops   []Op
	final Final
	marks []Fault
}

// TestDeliveries runs the checkers on valid histories and on each kind of violation.
func TestDeliveries(t *testing.T) {
	for _, tt := range slices.Concat(queueCases(), groupCases(), messageCases(), cachedCases(), lockCases(), limitCases(), levelCases(), bloomCases(), pipelineCases(), censusCases(), seriesCases()) {
		t.Run(string(tt.ops[0].Workload)+"/"+tt.name, func(t *testing.T) {
			h := NewHistory(Meta{})
			for _, op := range tt.ops {
				h.Record(op)
			}
			for _, m := range tt.marks {
				h.AddFault(m)
			}
			if tt.final != nil {
				h.SetFinal("node1", tt.final)
			}
			report := Check(context.Background(), h, time.Minute)
			if report.OK() != (tt.want == "") {
				t.Errorf("OK is %v", report.OK())
			}
			var got []string
			for _, a := range report.Deliveries[0].Anomalies {
				got = append(got, a.Name)
			}
			if tt.want == "" && len(got) > 0 || tt.want != "" && !slices.Equal(got, []string{tt.want}) {
				t.Errorf("found %q, want %q:\n%s", got, tt.want, report.Summary())
			}
		})
	}
}
