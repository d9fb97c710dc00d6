//go:build integration

package wire

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// shortRuns holds the targets of some seeds, which together have every behavior and operation.
var shortRuns = map[uint64][]string{
	3:  {"tls"},
	8:  {"router"},
	9:  {"leader"},
	28: {"follower"},
	85: {"node", "follower"},
	89: {"follower"},
}

// TestShortScenarios is a short run of make compat ONLY=wire.
func TestShortScenarios(t *testing.T) {
	for seed, targets := range shortRuns {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			compare(t, targets, seed)
		})
	}
}

func TestShortScenariosCoverEverything(t *testing.T) {
	behaviors, ops := slices.Clone(clientBehaviors), slices.Clone(operations)
	for seed := range shortRuns {
		for _, c := range newScenario(seed).cohorts {
			behaviors = slices.DeleteFunc(behaviors, func(b behavior) bool { return b == c.behavior })
			ops = slices.DeleteFunc(ops, func(op operation) bool { return slices.Contains(c.mix, op) })
		}
	}
	if len(behaviors)+len(ops) > 0 {
		t.Errorf("no seed has %q or %q", behaviors, ops)
	}
}

// TestFindsFailures plays scenarios against a Redis whose settings make them fail.
func TestFindsFailures(t *testing.T) {
	for _, tt := range []struct {
		behavior       behavior
		setting, value string
		want           failureKind
	}{
		{multiplexed, "maxmemory", "1", refusal},
		{repliesOff, "maxmemory", "1", missingWrite},
		{sendsFirst, "client-output-buffer-limit", "normal 1000 0 0", disconnection},
	} {
		t.Run(string(tt.want), func(t *testing.T) {
			s := &scenario{cohorts: []cohort{{behavior: tt.behavior, clients: 1, steps: 10, depth: 10, mix: []operation{opGet}, size: 100_000}}}
			servers, err := deploy(reference, "", s)
			proc.Must(t, err)
			defer servers.stop()
			proc.Must(t, servers.await(servers.node(0), "CONFIG", "SET", tt.setting, tt.value))
			got, err := play(s, servers)
			if err != nil || len(got) != 1 || got[0].kind != tt.want {
				t.Errorf("got %v and error %v, want one %s", got, err, tt.want)
			}
		})
	}
}

func compare(t *testing.T, targets []string, seeds ...uint64) {
	var out bytes.Buffer
	failed, err := Run(Options{Binary: proc.Build(t), Seeds: seeds, Targets: targets, Out: &out})
	t.Log("\n", &out)
	if failed > 0 || err != nil {
		t.Errorf("%d runs failed; error: %v", failed, err)
	}
}
