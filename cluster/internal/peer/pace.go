package peer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
)

const (
	// A node is overtaken once committed entries have waited there for replica.HangTimeout, and also overtakeFactor
	// times as long as another member took to apply them. So an entry that is slow on every replica marks no node as
	// overtaken.
	overtakeFactor = 3
	// minLongWait is the shortest wait that is recorded as Pace.LongWait. A shorter one cannot affect Overtakes.
	minLongWait = replica.HangTimeout / (2 * overtakeFactor)
	// waitsTTL is how long past waits count against a node. A short burst must not depose a leader that is idle by now.
	waitsTTL = 500 * time.Millisecond
)

// Pace describes how promptly a node applies committed entries, regardless of what causes a delay. Older binaries
// report the zero value.
type Pace struct {
	Applied uint64        `json:",omitempty"` // the applied index
	Waiting time.Duration `json:",omitempty"` // how long committed entries have been waiting
	// Blocked is how long a read of the log, or a read or write of a cold file, has been waiting for the disk. Raft and
	// clients wait for such calls outside the applier.
	Blocked time.Duration `json:",omitempty"`
	// LongWait is the latest wait of minLongWait or more, which ended when LongIndex was applied.
	LongWait  time.Duration `json:",omitempty"`
	LongIndex uint64        `json:",omitempty"`
	// MinDelay and MaxDelay estimate the latency that the node adds to each entry. MinDelay is the shorter of its last
	// two disk writes, or the shorter of its last two waits for the applier if that is more. MaxDelay is the same for
	// the longer of each pair.
	MinDelay, MaxDelay time.Duration `json:",omitempty"`
}

// IOHangs reports whether one of the calls that Blocked covers has been waiting for too long.
func (p Pace) IOHangs() bool { return p.Blocked >= replica.HangTimeout }

// Overtakes reports whether p has applied entries that have been waiting at other for much longer than they did at p.
func (p Pace) Overtakes(other Pace) bool {
	took := p.Waiting
	if p.LongIndex > other.Applied {
		took = max(took, p.LongWait)
	}
	return p.Applied > other.Applied && other.Waiting >= max(replica.HangTimeout, overtakeFactor*took)
}

// paceSamples holds the waits that WatchPace has measured.
type paceSamples struct {
	mu        sync.Mutex
	awaited   uint64           // guarded by mu; the commit index that is waiting to be applied, or 0
	since     time.Duration    // guarded by mu; by DiskHealth.Now, which excludes pauses of this process
	lastWaits [2]time.Duration // guarded by mu; newest first
	longWait  time.Duration    // guarded by mu
	longIndex uint64           // guarded by mu
}

// WatchPace samples how long committed entries wait until they are applied. It only polls the commit index and the
// applied index, so it covers every place where the applier can stall, and costs the applier nothing.
func (p *Monitor) WatchPace() {
	var seen uint64
	for active := false; p.Tasks.Ctx.Err() == nil; {
		p.Tasks.AwaitTick(active, replica.HangCheckInterval)
		r := p.State.Raft.Load()
		if r == nil {
			continue
		}
		committed := min(r.CommitIndex(), r.LastIndex())
		if active = committed > seen; active {
			p.pace.begin(committed, p.Disk.Now())
			p.awaitApplied(committed)
			p.pace.end(p.Disk.Now())
			seen = max(committed, p.State.Applied.Index.Load())
		}
	}
}

// awaitApplied waits until index is applied. Meanwhile it records whether this node is overtaken or stuck.
func (p *Monitor) awaitApplied(index uint64) {
	applied := &p.State.Applied
	defer p.setOvertaken(false, false)
	var checked uint64 // an index whose entry has been read
	for last, movedAt := applied.Index.Load(), p.Disk.Now(); applied.Index.Load() < index && p.Tasks.Ctx.Err() == nil; {
		ctx, cancel := context.WithTimeout(p.Tasks.Ctx, replica.HangCheckInterval)
		err := p.State.AwaitApplied(ctx, index)
		if cancel(); err != nil && index != checked {
			checked = index
			// The applier never sees no-op entries, so wait for the entry before.
			if e := new(raft.Log); p.State.ReadLog(index, e) && e.Type == raft.LogNoop {
				index--
			}
		}
		own := p.Pace()
		if own.Applied != last {
			last, movedAt = own.Applied, p.Disk.Now()
		}
		overtaken := own.Waiting >= replica.HangTimeout && slices.ContainsFunc(p.State.OtherVoters(), func(id string) bool {
			c, _ := p.Liveness.LastContact(id)
			return c.progress.Pace.Overtakes(own)
		})
		p.setOvertaken(overtaken, overtaken && p.Disk.Now()-movedAt >= api.StuckTimeout)
	}
}

func (p *Monitor) setOvertaken(overtaken, stuck bool) {
	wasOvertaken, wasStuck := p.State.Applied.Overtaken.Swap(overtaken), p.State.Applied.Stuck.Swap(stuck)
	if stuck && !wasStuck {
		p.Log.Error("this node cannot apply a log entry that other members have applied, and fails its clients' writes; check its disks",
			"index", p.State.Applied.Index.Load()+1, "after", api.StuckTimeout)
	}
	if overtaken != wasOvertaken || stuck != wasStuck {
		p.State.Changed.Broadcast()
	}
}

// Pace returns this node's own pace.
func (p *Monitor) Pace() Pace {
	own := p.pace.at(p.State.Applied.Index.Load(), p.Disk.Now())
	own.Blocked = max(p.ColdIOWait(), p.Disk.LogReadWait())
	shorter, longer := p.Disk.LastWrites()
	own.MinDelay, own.MaxDelay = max(own.MinDelay, shorter), max(own.MaxDelay, longer)
	return own
}

// HungColdIO returns how long a read or write of a cold file has been waiting if that counts as a hang, and otherwise 0.
func (p *Monitor) HungColdIO() time.Duration {
	if own := (Pace{Blocked: p.ColdIOWait()}); own.IOHangs() {
		return own.Blocked
	}
	return 0
}

// LeaderWaiting returns how long committed entries or a disk call had been waiting at a leader when it was last polled.
func (p *Monitor) LeaderWaiting(id string) time.Duration {
	c, _ := p.Liveness.LastContact(id)
	return max(c.progress.Pace.Waiting, c.progress.Pace.Blocked)
}

func (s *paceSamples) begin(index uint64, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited, s.since = index, now
}

func (s *paceSamples) end(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	took := now - s.since
	if took >= minLongWait {
		s.longWait, s.longIndex = took, s.awaited
	}
	s.awaited, s.lastWaits = 0, [2]time.Duration{took, s.lastWaits[0]}
}

func (s *paceSamples) at(applied uint64, now time.Duration) Pace {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := Pace{Applied: applied, LongWait: s.longWait, LongIndex: s.longIndex, MaxDelay: slices.Max(s.lastWaits[:])}
	if s.awaited != 0 || now-s.since < s.lastWaits[0]+waitsTTL {
		p.MinDelay = slices.Min(s.lastWaits[:])
	}
	if s.awaited != 0 {
		p.Waiting = now - s.since
	}
	return p
}
