//go:build linux && nightly

package main

import (
	"os"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// A pipeline shares the cost of its read, its write and its quorum round among its requests.
func TestPipelinesCostLess(t *testing.T) {
	counts, err := measure(t.Context(), subject{binary: proc.Build(t)}, t.TempDir(), workloads[1:3])
	if err != nil {
		t.Fatal(err)
	}
	if single, pipelined := counts[0].value(), counts[1].value(); pipelined < 500 || single < 1.5*pipelined {
		t.Errorf("%s: %.0f instructions; %s: %.0f", counts[0].name, single, counts[1].name, pipelined)
	}
}
