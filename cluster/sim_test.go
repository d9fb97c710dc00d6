package cluster

import (
	"context"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/tests/support/memnet"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestMain(m *testing.M) {
	// The resolver creates package-level channels on first use. If that happened in a bubble, any
	// use from another bubble would panic. The answer does not matter.
	_, _ = net.DefaultResolver.LookupNetIP(context.Background(), "ip", "localhost")
	// The kernel's io_uring workers can keep a closed file locked for a moment of real time, and a
	// restarting node would wait for that lock in simulated time.
	uring.SetMode(uring.NoQueues)
	// The timers of a bubble share one race context, and the race detector crashes if two threads use it
	// at once (golang/go#78156). It finds races on one thread too, because it checks synchronization.
	// On a small machine, other packages keep the cores busy, and waking a second thread takes a fifth of the CPU time.
	if raceDetector || runtime.NumCPU() <= tier.Size(2, 0) {
		runtime.GOMAXPROCS(1)
	}
	heapPadding = make([]byte, 128<<20)
	goleak.VerifyTestMain(m)
}

// heapPadding makes the garbage collector run less often. Its pages are never touched.
var heapPadding []byte

// network connects the nodes of all tests. No two nodes get the same address.
var network memnet.Network

// Every new node writes two log segments and a ballast file, so the tests keep them small.
const testSegmentSize, testBallast int64 = 256 << 10, 4 << 10

// entryTime is the simulated time that a leader spends on each entry. If entries took no time, a
// client that writes without pause would keep the clock from ever advancing.
const entryTime = time.Millisecond

// simulate runs a test in simulated time, in parallel with other tests. The clock advances only
// while every goroutine of the test is blocked, so computing, the disk and the network take no
// time. Goroutine order and Raft's timeouts are still random. Such tests have these rules:
//
//   - Blocking on a sync.Mutex stops the clock, so a lock held across a timer or an RPC must be a
//     task.Mutex.
//   - A loop that never blocks also stops the clock, and the test hangs.
//   - A test that depends on the duration of a computation must run in real time.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

// simulated wraps a subtest in simulate.
func simulated(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) { simulate(t, test) }
}

// slowDiskTrio is like trio, but each disk write takes simulated time. That lets a test act between
// the chunks of a large proposal, to which entryTime does not apply.
func slowDiskTrio(t *testing.T) []*testNode {
	t.Helper()
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for _, tn := range nodes {
		tn.diskLatency = tier.Size(10*time.Millisecond, 2*time.Millisecond)
	}
	startTrio(t, nodes)
	return nodes
}
