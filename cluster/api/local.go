package api

import "time"

// StuckTimeout is how long a node lets clients wait for a hung cold file, or for an entry that other members have applied.
const StuckTimeout = 30 * time.Second

// Local holds a node's own statistics. Counters start at process startup.
type Local struct {
	// FirstIndex is the first entry that is still in the log; 0 if the log is empty.
	FirstIndex uint64
	// LeaderSilence is the time since the leader's last contact. It is negative on the leader, or
	// if there has been no contact.
	LeaderSilence time.Duration
	Snapshots     Snapshots
	Syncs         Syncs
	Disk          DiskSpace
	DiskHung      bool // a write has not returned for seconds
	InstallFailed bool // the node has stored nothing since it failed to install a leader's snapshot
	Commits       Commits
	Timings       Timings
	DownVoters    []DownVoter
}

// Commits describes whether the leader's entries reach the voters. It is zero while no entry is pending.
type Commits struct {
	// Stalled is set if a majority stores none of the entries that it lacks. A follower learns it from the leader.
	Stalled bool
	// Stuck lists the voters that respond and report no trouble, but store none of the entries that they
	// lack. Only the leader sets it.
	Stuck []string
}

// DiskSpace describes the file system of the data directory at its last periodic measurement. The
// sizes are in bytes, and are 0 before the first measurement.
type DiskSpace struct {
	Free, Total int64
	// Reserve is the free space below which the disk counts as full.
	Reserve int64
	// Low is set while the disk counts as full, which a lack of inodes or a quota can cause too.
	// Exhausted is set if the reserve is gone as well, so that the log has refused an entry.
	Low, Exhausted bool
	// RejectsWrites is set if this node, as the leader, answers writes with ErrDiskFull.
	RejectsWrites bool
	// The remaining fields are set only with data tiering. Capacity is the largest keyspace that the volume holds, and
	// ColdRoom the bytes by which the files of cold values may grow now.
	Capacity, ColdRoom int64 `json:",omitempty"`
}

// TieredDiskFactor is the disk space that a node with data tiering needs per byte of data: up to two for its files with
// their garbage, and one to compact them or to receive a snapshot.
const TieredDiskFactor = 3

// Snapshots holds statistics about a node's own snapshots.
type Snapshots struct {
	Written int64
	// Writing is the age of the snapshot in progress, and Last is the duration of the previous
	// snapshot. Each is negative if there is none.
	Writing, Last time.Duration
	// Changes counts the commands that changed data since the newest snapshot, whether this node took it or
	// received it from a leader.
	Changes int64
	Writes  int64 // the same commands, since the node started
	// Unloadable is set when a snapshot fails validation, and cleared when a later snapshot
	// succeeds.
	Unloadable bool
	// Failures counts snapshots that were not written, for any reason. Failing is set if the latest
	// attempt was among them.
	Failures int64
	Failing  bool
}

// Syncs counts how a leader brought followers up to date.
type Syncs struct {
	Full    int64 // by sending a snapshot, because the log was already compacted
	Partial int64 // from the log alone
}
