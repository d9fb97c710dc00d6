package snapshot

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

const (
	// Reclaim aims for spaceFactor times the size of a copy. No cold file can be freed while the copy is written, and
	// a compaction that falls due meanwhile may write all values again.
	spaceFactor = 2
	// maxRounds caps the rounds of compaction, in case writes create garbage as fast as it is removed.
	maxRounds = 8
	// minProgress is what a round of compaction must free for another round to follow.
	minProgress = 1 << 20
	// measureInterval is how often the free space is measured during a compaction.
	measureInterval = 20 * time.Millisecond
	// releaseTimeout is how long a load that needs the space of the old cold files waits for their last reader.
	releaseTimeout = time.Minute
)

// A Reclaimer frees disk space for a second copy of the state on a node with data tiering. Every part that writes or
// loads such a copy calls it first. See "Space for a whole state" in DESIGN.md. It is safe for concurrent use.
type Reclaimer struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger

	Disk        *disk.Disk
	Divergence  Divergence
	Snapshotter *Snapshotter

	compacting atomic.Bool

	mu    sync.Mutex
	ended chan struct{} // closed when the work in progress ends; nil if there is none; guarded by mu
}

// Reclaim frees space until a copy of size bytes safely fits, or nothing more can be freed. It fails only at shutdown, or if
// ctx is done first. The work then continues, and a later call waits for it.
//
// Neither Raft's main loop nor the applier may call Reclaim.
func (c *Reclaimer) Reclaim(ctx context.Context, size int64) error {
	r := c.State.Raft.Load()
	if r == nil || c.State.Machine.Spiller() == nil {
		return nil
	}
	if err := c.Tasks.Ctx.Err(); err != nil {
		return err
	}
	select {
	case <-c.start(r, spaceFactor*size):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Compacting reports whether cold files should be compacted as on a full disk.
func (c *Reclaimer) Compacting() bool { return c.compacting.Load() }

// PrepareLoad is called by the applier before it loads the newest snapshot. If the new cold files may not fit, it deletes
// the older snapshots, and waits for the readers of the old state, so that the load can remove that state's files.
func (c *Reclaimer) PrepareLoad(snaps *logstore.Snapshots) {
	c.Snapshotter.dropCaptured()
	if c.State.Machine.Spiller() == nil {
		return
	}
	metas, _ := snaps.List() // the load reports any damage
	if len(metas) == 0 || c.available() >= metas[0].Size {
		return
	}
	snaps.Prune(math.MaxUint64)
	snaps.FinishDeletes()
	ctx, cancel := context.WithTimeout(c.Tasks.Ctx, releaseTimeout)
	defer cancel()
	for c.available() < metas[0].Size && c.State.Machine.RevokeSnapshots() > 0 && sleep.For(ctx, replica.RetryInterval) {
	}
}

// start begins to reclaim space unless that is in progress, and returns c.ended.
func (c *Reclaimer) start(r *replica.RaftNode, want int64) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended == nil {
		c.ended = make(chan struct{})
		c.Tasks.Go(func() {
			c.run(r, want)
			c.mu.Lock()
			defer c.mu.Unlock()
			close(c.ended)
			c.ended = nil
		})
	}
	return c.ended
}

// run alternates between compacting the cold files and releasing them. Compaction alone frees no space, because the
// newest snapshot still links to the old files until release replaces it.
func (c *Reclaimer) run(r *replica.RaftNode, want int64) {
	before := c.available()
	if before >= want {
		return
	}
	free := c.release(r)
	for round := 0; free < want && round < maxRounds && c.Tasks.Ctx.Err() == nil; round++ {
		last, more := free, c.compact(r, want)
		if free = c.release(r); !more && free < last+minProgress {
			break
		}
	}
	if free >= before+minProgress {
		c.Log.Info("freed disk space for a copy of the state", "freed", free-before, "available", free)
	}
}

// release deletes the files that the running state does not need, and returns the available space.
func (c *Reclaimer) release(r *replica.RaftNode) int64 {
	var err error
	// The state has diverged, and the leader's copy will replace its snapshot, so the snapshot's files can go.
	if !c.Divergence.CanSnapshot() {
		err = r.Snaps.DiscardColdFiles()
	} else {
		err = c.Snapshotter.shrink(r)
	}
	if err != nil && c.Tasks.Ctx.Err() == nil {
		c.Log.Warn("cannot free disk space for a copy of the state", "error", err)
	}
	r.Snaps.Prune(math.MaxUint64)
	r.Snaps.FinishDeletes()
	r.Logs.FinishDeletes()
	return c.available()
}

// compact compacts the cold files until release should run: either release would bring the free space up to want, or it
// would free more than the space that is left for compacting. compact reports whether it stopped before the spiller ran
// out of work.
func (c *Reclaimer) compact(r *replica.RaftNode, want int64) (more bool) {
	c.compacting.Store(true)
	defer c.compacting.Store(false)
	spiller := c.State.Machine.Spiller()
	for measured := time.Now(); c.Tasks.Ctx.Err() == nil && spiller.Step(); {
		if time.Since(measured) < measureInterval {
			continue
		}
		free, releasable := c.available(), r.Snaps.SoleLinkBytes()
		if free+releasable >= want || releasable > max(free, minProgress) {
			return true
		}
		measured = time.Now()
	}
	return false
}

// available measures the free bytes beyond the reserve. The result may be negative.
func (c *Reclaimer) available() int64 {
	c.Disk.Measure()
	s := c.Disk.Space()
	if s.Total == 0 { // the volume's size is unknown
		return math.MaxInt64
	}
	return s.Free - s.Reserve
}
