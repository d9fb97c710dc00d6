package cluster

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// hangLimit is how long one write may take before this node gives up leading: far above
	// what a busy disk needs, well below a client's patience.
	hangLimit = 2 * time.Second
	hangPause = ticker.Shortest
	// storeLimit is how long one write of entries may take on a follower before its leader no
	// longer hears that the follower is alive.
	storeLimit = time.Second
	spacePause = 250 * time.Millisecond
)

// diskState is this node's disk, and whether it lets the node lead. A disk that is full or hangs
// costs a node only its leadership, until it is well again. diskWatch keeps it up to date.
type diskState struct {
	*core
	*disk.Disk
	now func() time.Duration // which stands still when this process does

	hanging atomic.Bool
	next    atomic.Pointer[system.Member] // who leads while this node hangs, if known
	refuse  atomic.Bool                   // it is short of space, and nobody else could lead
}

func newDiskState(c *core, p *clock.StallDetector) *diskState {
	return &diskState{core: c, now: p.Awake, Disk: disk.New(disk.Config{
		Dir: c.dir, Reserve: c.cfg.DiskReserve, Ballast: c.cfg.ballast, Log: c.log, Now: p.Awake, Wrote: c.cfg.OnDiskWrite,
		Leads: func() bool {
			r := c.raft.Load()
			return r == nil || r.State() == raft.Leader
		},
		Proposes: func() bool {
			r := c.raft.Load()
			return r != nil && r.State() == raft.Leader
		},
		Cut: c.applied.cut, Fail: c.fail, Ended: c.ctx.Done(),
	})}
}

// hangs reports whether a write has been under way for longer than hangLimit. This node then
// leads no more. The library may not know it yet.
func (d *diskState) hangs() bool { return d.hanging.Load() }

// deposed reports whether this node hangs in a write that it began as the leader. The library cannot
// learn of the next leader before that has ended.
func (d *diskState) deposed() bool {
	r := d.raft.Load()
	return d.hangs() && r != nil && (r.State() == raft.Leader || d.Overlaps())
}

// successor is who leads while this node hangs. The library cannot know, on a follower either: it
// hears nothing during the write.
func (d *diskState) successor() (m system.Member, ok bool) {
	if next := d.next.Load(); next != nil {
		return *next, true
	}
	return system.Member{}, false
}

// refuses reports whether clients' writes are refused for lack of space.
func (d *diskState) refuses() bool { return d.refuse.Load() }

// storesFor returns whose entries this node is writing to its log as a follower, and in which
// term. After storeLimit it does so no more. The library's main loop is inside that write, so
// neither can change before the write ends.
func (d *diskState) storesFor() (leader string, term uint64, ok bool) {
	began := d.StoringSince()
	r := d.raft.Load()
	if began == 0 || d.now()-began > storeLimit || r == nil || r.State() == raft.Leader {
		return "", 0, false
	}
	now, known := d.reign()
	return now.Leader, now.Term, known && d.StoringSince() == began
}
