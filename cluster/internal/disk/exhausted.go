package disk

import (
	"strings"
	"syscall"
	"time"
)

// rejectionTimeout is how long appends must fail before the log counts as full. A compaction often
// frees space sooner.
const rejectionTimeout = time.Second

// rejection describes the appends that have failed for lack of space since the last one succeeded.
type rejection struct {
	index       uint64        // of the first entry in the latest append
	first, last time.Duration // by Config.Now
}

// Exhausted reports whether a write has found no space, and would still find none.
func (d *Disk) Exhausted() bool { return d.deniedBytes.Load() > 0 }

// RejectsEntries reports whether the log keeps rejecting the entry after lastIndex for lack of space.
// The leader's retries are the evidence, because a probe file may fit where a log segment does not.
// It also reports true if the node needs the leader's snapshot first, and has no space for that.
func (d *Disk) RejectsEntries(lastIndex uint64) bool {
	if d.snapshotRejected.Load() {
		return true
	}
	r := d.rejected.Load()
	if r == nil || r.index <= lastIndex { // a snapshot has replaced the entry
		return false
	}
	now := d.cfg.Now()
	return now-r.first >= rejectionTimeout && (d.Low() || now-r.last < probeInterval)
}

// RecordSnapshotInstall records the outcome of an attempt to install the leader's snapshot. Measure cannot detect
// that it does not fit, because a failed attempt deletes its file.
func (d *Disk) RecordSnapshotInstall(err error) {
	if d.installFailed.Store(err != nil); err == nil {
		d.snapshotRejected.Store(false)
		return
	}
	// hashicorp/raft keeps only the text of some errors.
	if text := err.Error(); strings.Contains(text, syscall.ENOSPC.Error()) || strings.Contains(text, syscall.EDQUOT.Error()) {
		d.snapshotRejected.Store(true)
	}
}

// InstallFailed reports whether this node has failed to install a leader's snapshot, and has stored neither a snapshot nor
// an entry since. Unlike the leader's count of failed transfers, this outlasts a change of leader.
func (d *Disk) InstallFailed() bool { return d.installFailed.Load() }

// recordRejection records that the append which starts at index has failed for lack of space.
func (d *Disk) recordRejection(index uint64) {
	now := d.cfg.Now()
	next := &rejection{index: index, first: now, last: now}
	if r := d.rejected.Load(); r != nil && r.index == index {
		next.first = r.first
	}
	d.rejected.Store(next)
}
