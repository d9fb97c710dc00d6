package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
)

// A node at rest should wake its machine seldom. So all loops wait for a common beat, and look
// often only while there is something to look after (DESIGN.md, "At rest").
const (
	// calmPause is the time between two looks of a loop that has nothing to look after.
	calmPause = 4 * ticker.Shortest
	// restPause is the time between two looks that cost system calls or messages, while the log
	// does not grow.
	restPause = 4 * calmPause
)

// awaitBeat waits for the next beat: of period d if busy, else of calmPause.
func (c *core) awaitBeat(busy bool, d time.Duration) {
	if !busy {
		d = max(d, calmPause)
	}
	c.cfg.Ticker.Await(c.ctx, d)
}

// hasCompany reports whether the cluster has another member.
func (c *core) hasCompany() bool { return len(c.servers()) > 1 }

// lull lets a loop leave out looks while the log does not grow. The zero value is ready to use.
type lull struct {
	last uint64          // the end of the log at the last look
	over <-chan struct{} // closed when a look is due anyway
}

// lasts reports whether a look may be left out. If not, the look counts as done.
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

// rousingLog tells the transport of each append, which ends the rest of its pipelines.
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
