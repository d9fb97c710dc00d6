package disk

import (
	"cmp"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/statfs"
)

const (
	defaultReserve = 64 << 20
	// entryOverhead is about what the log stores per entry besides its data.
	entryOverhead = 64
	// appendCost is the space that an appended byte takes: once in the log, and once in the next
	// snapshot.
	appendCost = 2
	// Changes of metadata up to maxSmallMetadata bytes, such as deleting a user, may use the next snapshot's space.
	maxSmallMetadata = 4 << 10
	// maxOverdraft limits the total size of the small changes that use the space for deletes.
	maxOverdraft = 64 << 10
	// maxDelay is how long one entry waits for space. A follower answers heartbeats during a write for
	// twice as long.
	maxDelay      = 500 * time.Millisecond
	delayInterval = 2 * time.Millisecond
)

// DefaultReserve returns the default for Space.Base on a volume of total bytes.
func DefaultReserve(total int64) int64 { return statfs.Scale(defaultReserve, total) }

// A Compactor frees the log's space by writing snapshots.
type Compactor interface {
	// SnapshotNeeds estimates the free bytes that the next snapshot, or the rest of it, will take.
	SnapshotNeeds() int64
	// Compacting reports whether a compaction is running, or is about to run for lack of space.
	Compacting() bool
	// Writing reports whether a snapshot file is being written, and is expected to succeed.
	Writing() bool
}

// Space is a measurement of the volume, in bytes.
type Space struct {
	Free, Total int64
	Base        int64 // reserved for elections, deletes and the entries in flight
	Snapshot    int64 // needed for the next snapshot
	Compaction  int64 // needed to reclaim the space of deleted cold values
	Reserve     int64 // the free space below which the disk is full
	Capacity    int64 // the largest keyspace that the volume holds with data tiering; otherwise 0

	appended  int64 // Disk.appended at the time
	coldFiles int64 // the size of the files with cold values at the time
}

// unmeasured is the Space before the first Measure.
var unmeasured Space

// Space returns the result of the last Measure. Unlike Free, it cannot block on a hung file system.
func (d *Disk) Space() Space { return *cmp.Or(d.measured.Load(), &unmeasured) }

// estimate returns the last measurement, and the free bytes that the appends since then have left.
func (d *Disk) estimate() (s *Space, free int64) {
	if s = d.measured.Load(); s == nil {
		return &unmeasured, 1 << 60
	}
	return s, s.Free - appendCost*(d.appended.Load()-s.appended)
}

// Headroom estimates the free bytes beyond the base reserve, the next snapshot and a compaction of cold values. It may be negative.
func (d *Disk) Headroom() int64 {
	s, free := d.estimate()
	return free - s.Base - s.Snapshot - s.Compaction
}

// NearReserve reports whether the disk is low, or may be at the next Measure.
func (d *Disk) NearReserve() bool {
	s, free := d.estimate()
	return d.Low() || free < s.Reserve
}

// Tight reports whether the headroom is nearly used up, so that appends should wait for a compaction.
func (d *Disk) Tight() bool { return d.Headroom() < DefaultReserve(d.Space().Total)/2 }

// AwaitsCompaction reports whether space is tight and a compaction is about to free some.
func (d *Disk) AwaitsCompaction() bool { return d.Tight() && d.cfg.Compactor.Compacting() }

// Delay waits while cond is true, but for at most maxDelay. It reports whether it waited.
func (d *Disk) Delay(cond func() bool) (waited bool) {
	if !cond() {
		return false
	}
	for end := time.Now().Add(maxDelay); cond() && time.Now().Before(end); {
		time.Sleep(delayInterval)
	}
	return true
}

// paceFollower keeps a follower's appends from taking the space of its next snapshot. It blocks Raft's
// main loop, which a snapshot needs in order to start, so it waits only for one in progress. Within
// the reserve it slows appends, which gives the leader time to notice and reject writes.
func (d *Disk) paceFollower(size int) {
	if d.NearReserve() && !d.cfg.LeaderOrStarting() {
		rate := DefaultReserve(d.Space().Total) / appendCost // bytes per second
		time.Sleep(min(time.Duration(size)*time.Second/time.Duration(rate), maxDelay/2))
	}
	d.Delay(func() bool { return d.Tight() && d.cfg.Compactor.Writing() && !d.cfg.IsLeader() })
}

// ClaimForSnapshot reports whether the next snapshot should fit. It releases the ballast if the
// snapshot needs that.
func (d *Disk) ClaimForSnapshot() bool { return d.claim(d.Space().Snapshot, 0, 0) }

// ClaimForDeletes reports whether a full disk can take size more bytes of commands that delete data,
// and releases the ballast if they need that. unused is the space within the log's own files. Some
// space always remains for elections and a small snapshot, and some more unless flush is set, so that
// other deletes cannot lock out FLUSHALL.
func (d *Disk) ClaimForDeletes(size, unused int64, flush bool) bool {
	keep := d.ballastSize() / 2
	if flush {
		keep /= 2
	}
	if d.copyOnWrite {
		if size > maxSmallAppend && !d.hasSpace(int(size)) {
			return false
		}
		unused, keep = 0, keep+cowMinFreeSmall
	}
	if size < unused/appendCost {
		return d.claim(0, unused-size, keep)
	}
	return d.claim(appendCost*size, 0, keep)
}

// ClaimForMetadata reports whether a full disk can take a change of size bytes to users, settings and the like. claimed
// is the size of the proposals already admitted to the same entry. allowance is the DeleteAllowance of the followers that
// a quorum needs. Such changes free nothing, so they leave space for deletes on all those nodes, and do not claim the
// ballast.
func (d *Disk) ClaimForMetadata(size, claimed, allowance int64) bool {
	total := claimed + size
	if !d.hasSpace(int(total)) {
		return false
	}
	s, left, allowance := d.Space(), d.allocatable()-appendCost*total, allowance-total
	keep := min(s.Base, DefaultReserve(s.Total)) / 2
	if total > maxSmallMetadata {
		keep += s.Snapshot
	}
	if left >= keep && allowance >= d.ballastSize()/appendCost {
		return true
	}
	// Free space falls below those limits just before a compaction ends, when it must still be possible to revoke access.
	if keep = d.ballastSize(); d.hasBallast.Load() {
		keep = maxSmallAppend
	}
	// A follower that has only its ballast left reports an allowance below maxSmallAppend.
	if size > min(maxSmallMetadata, maxOverdraft-d.overdraft.Load()) || left < keep || allowance < maxSmallAppend {
		return false
	}
	d.overdraft.Add(size)
	return true
}

// ResetOverdraft makes all of maxOverdraft available again. The leader calls it while it accepts writes.
func (d *Disk) ResetOverdraft() { d.overdraft.Store(0) }

// DeleteAllowance returns the bytes of deletes that a follower can store and still keep the space that
// ClaimForDeletes keeps for FLUSHALL. unused is the space within the log's own files.
func (d *Disk) DeleteAllowance(unused int64) int64 {
	free := d.allocatable()
	spare, largest := free+unused, max(free, unused)
	if d.copyOnWrite {
		spare, largest = free-cowMinFreeSmall, free-max(cowMinFree, d.Space().Base/2)
	}
	if d.hasBallast.Load() {
		spare += d.ballastSize()
	}
	// A follower releases its ballast only for a small append.
	return max(0, min(spare-d.ballastSize()/2, max(largest, maxSmallAppend))) / appendCost
}

// Appended returns the bytes that this process has added to the log.
func (d *Disk) Appended() int64 { return d.appended.Load() }

// claim reports whether size bytes can be allocated and still leave keep bytes, counting the ballast
// and extra.
func (d *Disk) claim(size, extra, keep int64) bool {
	free := d.allocatable()
	if d.hasBallast.Load() {
		extra += d.ballastSize()
	}
	if free+extra-size < keep {
		return false
	}
	if size > 0 && free < size+maxSmallAppend && d.dropBallast() {
		d.Measure()
	}
	return true
}

// allocatable estimates the bytes that new files can take.
func (d *Disk) allocatable() int64 {
	_, free := d.estimate()
	if denied := d.deniedBytes.Load(); denied > 0 { // statfs ignores quotas
		free = min(free, denied)
	}
	return max(free, 0)
}
