//go:build linux && nightly

package clients

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestRedissonLocksThroughFailovers(t *testing.T) {
	p := paths(t)
	need(t, contenders, p)
	table, err := LockTrial{System: RaftKV, Modes: redisson.Modes, Failovers: lockFailovers}.Run(p)
	proc.Must(t, err)
	for _, failure := range table.Failures() {
		t.Error(failure)
	}
}
