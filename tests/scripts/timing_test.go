//go:build timing

package scripts

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestTimedScripts gives a real node a single attempt at each script whose replies depend on
// the time between two steps.
func TestTimedScripts(t *testing.T) {
	n := proc.NewNode(t, "node1", "--enable-debug-command", "yes").Start().WaitReady(proc.Timeout)
	for _, s := range corpus(t) {
		if s.Has("timed") {
			t.Run(s.Path, func(t *testing.T) { play(t, &oneNode{node: n}, s, never) })
		}
	}
}
