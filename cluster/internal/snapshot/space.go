package snapshot

import "github.com/raftkv/raftkv/cluster/internal/disk"

const (
	// The log since the snapshot takes at most the volume's size divided by logDivisor. That matters
	// most for the bolt log, whose file never shrinks.
	logDivisor = 8
	// With less than ampleHeadroom, deleted files are removed at full speed.
	ampleHeadroom = 1 << 30
	// minSnapshot covers the members, users and settings in a snapshot without keys.
	minSnapshot = 64 << 10
)

// usage describes the newest snapshot and the changes since, in bytes.
type usage struct {
	file     int64 // the snapshot on disk
	fileData int64 // the data in it, as counted in memory
	data     int64 // the current data
	logged   int64 // the entries since
	// With data tiering, fileData and data leave out what a snapshot leaves in cold files.
	cold      int64 // that part of the current data
	soleLinks int64 // the cold files that only the snapshot keeps
}

// surviving estimates how much of the file holds data that still exists.
func (u usage) surviving() int64 {
	if u.data >= u.fileData {
		return u.file
	}
	return int64(float64(u.file) * float64(u.data) / float64(u.fileData))
}

// nextFile estimates the size of the next snapshot, assuming that new entries do not compress.
func (u usage) nextFile() int64 {
	return minSnapshot + min(u.surviving()+u.logged, max(u.data, u.surviving()))
}

// obsolete returns the bytes that a snapshot would replace: the log, and deleted data in its files.
func (u usage) obsolete() int64 { return u.logged + u.file - u.surviving() + u.soleLinks }

// coldGarbage returns what a snapshot would free on a node with data tiering, apart from the log: cold files that are no
// longer in use, and values in the snapshot's own file that are cold now.
func (u usage) coldGarbage() int64 { return u.soleLinks + min(u.file-u.surviving(), u.cold) }

// SnapshotNeeds implements disk.Compactor. Every file but the newest snapshot either is part of the
// next, or can be deleted for it. Deletes do not shrink a snapshot that has already begun.
func (s *Snapshotter) SnapshotNeeds() int64 {
	r := s.State.Raft.Load()
	if r == nil {
		return 0
	}
	u := s.Stats.usage()
	files, _ := r.Snaps.Bytes() // repair.DirMonitor reports a missing directory
	return max(0, max(u.nextFile(), s.writingFile.Load())-max(0, files-u.file))
}

// Compacting implements disk.Compactor. After a failed snapshot, writes do not wait for the next.
func (s *Snapshotter) Compacting() bool {
	return s.wakeIfDue() || s.compacting.Load() && !s.Stats.failing.Load()
}

// Writing implements disk.Compactor. Like Compacting, it ignores the retry of a failed snapshot.
func (s *Snapshotter) Writing() bool { return s.Stats.Writing.Load() > 0 && !s.Stats.failing.Load() }

// wakeIfDue wakes Run if it should take a snapshot for space, and reports whether it did. A small
// volume can fill between two ticks.
func (s *Snapshotter) wakeIfDue() bool {
	if !s.dueForSpace() || s.Stats.failing.Load() || !s.Allowed() {
		return false
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return true
}

// dueForSpace reports whether the volume calls for a snapshot, whatever the Policy says.
func (s *Snapshotter) dueForSpace() bool { return s.Stats.usage().obsolete() >= s.logLimit() }

// logLimit returns the obsolete bytes at which a snapshot is due. They have then taken half of the
// headroom, which leaves the other half for the writes during the snapshot.
func (s *Snapshotter) logLimit() int64 {
	limit, total := s.Disk.Headroom(), s.Disk.Space().Total
	if total > 0 {
		limit = min(limit, total/logDivisor)
	}
	return max(limit, disk.DefaultReserve(total)/8)
}

// trailingAllowance returns the space for entries that a snapshot covers, and for the previous snapshot.
func (s *Snapshotter) trailingAllowance() int64 {
	return max(s.logLimit(), disk.DefaultReserve(s.Disk.Space().Total)) / 2
}

// scarce reports whether the volume has no space for files that are merely useful.
func (s *Snapshotter) scarce() bool {
	return s.Disk.Low() || s.Disk.Headroom() < disk.DefaultReserve(s.Disk.Space().Total)+s.Stats.usage().file
}
