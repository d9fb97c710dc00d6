//go:build linux && nightly

package clients

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestRedissonLocksThroughFailovers(t *testing.T) {
	table, err := LockTrial{System: RaftKV, Modes: redisson.Modes, Failovers: 20}.Run(paths(t))
	proc.Must(t, err)
	for _, failure := range table.Failures() {
		t.Error(failure)
	}
}
