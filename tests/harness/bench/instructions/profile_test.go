//go:build linux

package main

import "testing"

func TestCountInstructions(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		want       int64
		fails      bool
	}{
		{"no monitor", "fn=(1) main.f\n3 900\n\ntotals: 900\n", 900, false},
		{"named at its call", "fn=(1) runtime.mstart1\ncfn=(7) runtime.sysmon\ncalls=0 64 \n19 200\n\ntotals: 900\n", 700, false},
		{"named earlier", "fn=(7) runtime.sysmon\n64 50\nfn=(1) runtime.mstart1\ncfn=(7)\ncalls=0 64 \n+2 200\n\ntotals: 900\n", 700, false},
		{"no call", "fn=(7) runtime.sysmon\n64 50\n\ntotals: 900\n", 0, true},
		{"truncated", "fn=(1) main.f\n3 900\n", 0, true},
	} {
		if got, err := countInstructions(tt.text); got != tt.want || (err != nil) != tt.fails {
			t.Errorf("%s: got %d, %v; want %d, failure %t", tt.name, got, err, tt.want, tt.fails)
		}
	}
}
