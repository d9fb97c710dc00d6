//go:build linux

package main

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for _, tt := range []struct {
		name     string
		gets     []float64 // GET's count in each attempt
		recorded float64   // GET's count of the recorded commit on this machine; 0 if it must not be measured
		fails    bool
	}{
		{"faster", []float64{500}, 0, false},
		{"within the limit", []float64{1049}, 0, false},
		{"a busy machine", []float64{1300, 1100, 1000}, 0, false},
		{"slower", []float64{1051, 1051, 1051, 1051, 1051, 1051}, 1000, true},
		{"another CPU", []float64{1200, 1200, 1200, 1200}, 1190, false},
		{"slower on another CPU", []float64{1300, 1300, 1300, 1300, 1300, 1300}, 1190, true},
	} {
		limits := table{}
		for _, w := range workloads {
			limits[w.id] = 1000
		}
		attempts := 0
		current := func(pending []workload) ([]count, error) {
			attempts++
			return table{"get": tt.gets[attempts-1]}.counts(pending), nil
		}
		err := limits.check(current, func(pending []workload) ([]count, error) {
			if tt.recorded == 0 {
				t.Errorf("%s: the recorded commit was measured", tt.name)
			}
			return table{"get": tt.recorded}.counts(pending), nil
		})
		if (err != nil) != tt.fails || attempts != len(tt.gets) || err != nil && !strings.Contains(err.Error(), ": GET. ") {
			t.Errorf("%s: got %v after %d attempts", tt.name, err, attempts)
		}
	}
}
