//go:build linux

package peers

import (
	"maps"
	"testing"
	"time"
)

func TestChildrenTime(t *testing.T) {
	const stat = "7 (a) b c) S 1 7 7 0 -1 4194560 100 200 0 0 11 12 30 4 20 0 5 0"
	if got, err := childrenTime(stat); got != 340*time.Millisecond || err != nil {
		t.Errorf("got %v, %v; want 340ms", got, err)
	}
	if _, err := childrenTime("7 (a) S 1"); err == nil {
		t.Error("a short line was accepted")
	}
}

func TestParseMetrics(t *testing.T) {
	got := parseMetrics("# TYPE a gauge\na 1.5e+06\nb{c=\"d\"} 2\n# 3\ne 4\n")
	if want := map[string]float64{"a": 1.5e6, "e": 4}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
