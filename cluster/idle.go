package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
)

// To keep an idle node from waking the CPU, all loops share one ticker and poll quickly only while
// they have work. See "Idle nodes" in cluster/DESIGN.md.
const (
	// idleInterval is the polling interval of a loop with no pending work.
	calmPause = 4 * ticker.Shortest
	// quiescentInterval is the interval of checks that cost system calls or RPCs while the log is
	// not growing.
	restPause = 4 * calmPause
)

// awaitTick waits for the next tick of period d, or of at least idleInterval if busy is false.
func (c *core) awaitBeat(busy bool, d time.Duration) {
	if !busy {
		d = max(d, calmPause)
	}
	c.cfg.Ticker.Await(c.ctx, d)
}

// hasPeers reports whether the cluster has another member.
func (c *core) hasCompany() bool { return len(c.servers()) > 1 }

// idleFilter lets a loop skip checks while the log is not growing. The zero value is ready to use.
type lull struct {
	last uint64          // last log index at the previous check
	over <-chan struct{} // closed when a check is due regardless
}

// skip reports whether this check may be skipped. If not, it assumes that the caller performs it.
func (l *lull) lasts(c *core) bool {
	var last uint64
	if r := c.raft.Load(); r != nil {
		last = r.LastIndex()
	}
	if last == l.last && l.over != nil {
		select {
		case <-l.over:
		default:
			return true
		}
	}
	l.last, l.over = last, c.cfg.Ticker.Next(restPause)
	return false
}

// wakingLog notifies the transport of each append, which wakes its quiesced pipelines.
type rousingLog struct {
	raft.LogStore
	trans *transport.Transport
}

func (l rousingLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l rousingLog) StoreLogs(es []*raft.Log) error {
	if n := len(es); n > 0 {
		l.trans.Appending(es[n-1].Index)
	}
	return l.LogStore.StoreLogs(es)
}
