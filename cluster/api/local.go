package api

import "time"

// Local is what a node knows about itself without asking others. Its figures begin with the
// process.
type Local struct {
	// FirstIndex is the first entry that is still in the log; 0 if the log is empty.
	FirstIndex uint64
	// LeaderSilence is how long ago this node heard from the leader; negative if it leads or
	// has heard of none.
	LeaderSilence time.Duration
	Snapshots     Snapshots
	Syncs         Syncs
}

// Snapshots tells about the snapshots that a node writes of its own state.
type Snapshots struct {
	Written int64
	// Writing is for how long the node has been writing one, and Last how long the last one
	// took; negative if there is none.
	Writing, Last time.Duration
	// Changes counts the clients' writes since the newest snapshot, also if a leader sent that.
	Changes int64
	// Unloadable is set from a snapshot that failed validation until the next valid one.
	Unloadable bool
}

// Syncs counts what a node did for its followers.
type Syncs struct {
	Full    int64 // a snapshot was sent, because the log did not reach back far enough
	Partial int64 // a follower began to follow, and needed only the log
}
