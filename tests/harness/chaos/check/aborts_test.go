package check

import "testing"

func limited(o *Op) { o.Limit = "steps" }
func aborted(o *Op) { o.Outcome, o.Limit, o.Exceeded = Failed, "steps", true }

// Whatever the client was told, half a transaction is an anomaly.
func TestHalfTransactionIsFound(t *testing.T) {
	write := tx(0, 1, app("x", "a", 1), app("y", "b", 1))
	for _, tt := range []struct {
		op           Op
		all, nothing bool // the permitted effects
	}{
		{write.with(limited), true, false},
		{write.with(aborted), false, true},
		{write.with(limited).with(unknown), true, true},
	} {
		for final, want := range map[[2]string]bool{{"a", "b"}: tt.all, {"", ""}: tt.nothing, {"a", ""}: false, {"", "b"}: false} {
			// Like the final reads of a run, these read one key at a time.
			x, y := get("x", final[0]), get("y", final[1])
			report := CheckTxns([]Op{tt.op, tx(2, 3, x), tx(4, 5, y), tx(6, 7, x)})
			if got := len(report.Anomalies) == 0; got != want {
				t.Errorf("%s with the effects %q: accepted = %v, want %v; %v", tt.op.Outcome, final, got, want, report.Anomalies)
			}
		}
	}
}

func TestLimitMustBeHit(t *testing.T) {
	commit := tx(0, 1).with(limited)
	for name, tt := range map[string]struct {
		ops  []Op
		want bool
	}{
		"both outcomes":    {[]Op{commit, commit.with(aborted)}, true},
		"only other fails": {[]Op{commit, commit.with(failed)}, false},
		"only aborts":      {[]Op{tx(0, 1), commit.with(aborted)}, false},
	} {
		if _, err := Aborts(tt.ops, []string{"steps"}); (err == nil) != tt.want {
			t.Errorf("%s: got %v, want success = %v", name, err, tt.want)
		}
	}
}
