// Package cluster tests whole clusters as their users see them: real processes,
// real sockets, real disks, go-redis and net/http as clients.
//
// Build tags select the tier: see package tier. All tests outside the timing tier run in parallel,
// and must pass on a busy machine. helpers_test.go has the means for that: startStable, for a test
// that assumes a fixed leader, and limits, for a test that also has a limit on wall time.
package cluster

import (
	"context"
	"os"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

var ctx = context.Background()

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }
