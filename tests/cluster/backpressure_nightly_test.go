//go:build integration && nightly

package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// These bursts also exceed the 128 MiB of chunked commands that a follower forwards, and the 256 MiB that a leader
// starts.
func TestLargeBurstsWait(t *testing.T) {
	c := startOnDisk(t, "--follower-mode", "forward", "--leader-wait", "30s")
	for _, tt := range []struct {
		name string
		at   func() *proc.Node
		burst
	}{
		{"many clients", c.Leader, burst{clients: 600, commands: 1, size: 1_000_000}},
		{"very large commands", c.Leader, burst{clients: 12, commands: 1, size: 50_000_000}},
		{"forwarded very large commands", c.Follower, burst{clients: 12, commands: 1, size: 50_000_000}},
		{"forwarded long pipelines", c.Follower, burst{clients: 100, commands: 200, size: 10_000}},
		{"forwarded without replies", c.Follower, burst{clients: 100, commands: 200, size: 10_000, silent: true}},
	} {
		t.Run(tt.name, func(t *testing.T) { tt.run(t, tt.at()) })
	}
}
