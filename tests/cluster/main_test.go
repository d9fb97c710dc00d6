// Package cluster tests whole clusters end to end, with real processes, sockets and disks, and with
// go-redis and net/http as clients.
//
// Build tags select the tier; see package tier. Tests outside the timing tier run in parallel and
// must pass on a busy machine. Use limits for a test that also has a wall-time limit.
//
// Most tests are scenarios that share a cluster; see proc.RunScenarios. Timeouts, elections and the edge cases of
// membership are tested in simulated time, in package cluster.
package cluster

import (
	"context"
	"os"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

var ctx = context.Background()

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }
