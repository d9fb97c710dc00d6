//go:build linux

package main

import (
	"fmt"
	"slices"
	"testing"
)

func TestCheckRise(t *testing.T) {
	counts := func(get, set float64) []count {
		return []count{{"GET", slices.Repeat([]float64{get}, samples)}, {"SET", slices.Repeat([]float64{set}, samples)}}
	}
	for _, tt := range []struct {
		get, set float64
		want     string
	}{
		{500, 2099, "<nil>"},
		{1051, 1000, "more than 5% above the baseline: GET"},
		{1051, 2101, "more than 5% above the baseline: GET; SET"},
	} {
		if got := fmt.Sprint(checkRise(counts(tt.get, tt.set), counts(1000, 2000))); got != tt.want {
			t.Errorf("GET %v, SET %v: got %q, want %q", tt.get, tt.set, got, tt.want)
		}
	}
}
