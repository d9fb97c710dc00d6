package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/observe/metrics"
)

// Every declared metric follows Prometheus's naming rules.
func TestMetricNames(t *testing.T) {
	valid := regexp.MustCompile(`^raftkv(_[a-z]+)+$`)
	reserved := regexp.MustCompile(`_(count|sum|bucket)$|_(ms|milliseconds|microseconds|minutes|hours|days|kb|mb|percent)(_|$)`)
	seen := map[string]bool{}
	for _, d := range metrics.Declared() {
		switch {
		case seen[d.Name]:
			t.Errorf("%s is declared twice", d.Name)
		case !valid.MatchString(d.Name) || reserved.MatchString(d.Name):
			t.Errorf("%s: want snake case, base units and no reserved suffix", d.Name)
		case strings.HasSuffix(d.Name, "_total") != (d.Kind == metrics.Counter):
			t.Errorf("%s is a %s: counters, and only counters, end in _total", d.Name, d.Kind)
		case !strings.HasSuffix(d.Help, "."):
			t.Errorf("%s: the help is not a sentence: %q", d.Name, d.Help)
		}
		seen[d.Name] = true
	}
}
