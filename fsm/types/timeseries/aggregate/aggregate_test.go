package aggregate

import "testing"

// Redis keeps only one extreme for min and for max, and its files have the other's initial value.
func TestOneExtremeIsAResult(t *testing.T) {
	low, high := New(Min, false), New(Max, false)
	if low.HasResult() || high.HasResult() {
		t.Error("an empty bucket has a result")
	}
	if low.y, high.x = 2, 2; !low.HasResult() || !high.HasResult() {
		t.Error("a bucket with one extreme has no result")
	}
}
