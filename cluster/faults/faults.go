// Package faults plants bugs that the chaos tests must be able to find. It also lets those
// tests change a node's wall clock and make its disk hang. All this exists only in builds
// with the tag `faults`. In other builds On always returns false, the clock is the system's,
// and the package costs nothing. It knows nothing of the cluster.
//
// The environment switches the faults on:
//
//	RAFTKV_FAULT        a comma-separated list of Switches
//	RAFTKV_FAULT_CLOCK  a file with the error of the wall clock, in milliseconds, with a sign
//	RAFTKV_FAULT_DISK   a file; while it exists, writes to the Raft log and the vote hang
package faults

// Switch is one planted bug.
type Switch string

const (
	// VerifyLeader uses hashicorp/raft's VerifyLeader as the read barrier. That one counts
	// answers to requests that were sent too early, and answers from learners.
	VerifyLeader Switch = "verify-leader"
	// AckEarly reports log entries as stored before they are on disk.
	AckEarly Switch = "ack-before-disk"
	// ApplyEarly makes a leader apply an entry, and answer its clients, while its own disk still
	// writes it.
	ApplyEarly Switch = "apply-before-disk"
	// LocalClock makes Apply use the node's own clock.
	LocalClock Switch = "local-clock"
	// DropTail makes a follower skip the last proposal of an entry that has several.
	DropTail Switch = "drop-tail"
	// LoseElement tells some clients that waited, and were served, that nothing came.
	LoseElement Switch = "lose-element"
	// DoubleElement gives some clients that waited what another one got before.
	DoubleElement Switch = "double-element"
	// NoFence makes a follower take what it has sent for lost as soon as its feed ends. It does not
	// wait for the next fence, which would tell.
	NoFence Switch = "no-fence"
	// IgnoreBound makes a node take its state for new, so a bounded read gets it however old it is.
	IgnoreBound Switch = "ignore-bound"
	// StaleBackup gives each backup the state at the time of that node's last one.
	StaleBackup Switch = "stale-backup"
	// Poison makes a write to certain keys crash or stall every process that applies it; see Detonate.
	Poison Switch = "poison"
)
