//go:build linux

package main

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	recorded := table{}
	for _, w := range workloads {
		recorded[w.id] = 1000
	}
	for _, tt := range []struct {
		name  string
		gets  []float64 // GET's count in each attempt
		fails bool
	}{
		{"faster", []float64{500}, false},
		{"within the limit", []float64{1049}, false},
		{"a busy machine", []float64{1300, 1100, 1000}, false},
		{"slower", []float64{1051, 1051, 1051}, true},
	} {
		attempts := 0
		err := recorded.check(func(pending []workload) ([]count, error) {
			attempts++
			return table{"get": tt.gets[attempts-1]}.counts(pending), nil
		})
		if (err != nil) != tt.fails || attempts != len(tt.gets) || err != nil && !strings.Contains(err.Error(), ": GET. ") {
			t.Errorf("%s: got %v after %d attempts", tt.name, err, attempts)
		}
	}
}
