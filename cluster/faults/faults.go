// Package faults injects bugs that the chaos tests must detect, and lets those tests skew a node's
// wall clock or stall its disk. It is active only under the "faults" build tag; otherwise On always
// returns false and the hooks cost nothing.
//
// Environment variables enable the faults:
//
//	RAFTKV_FAULT        a comma-separated list of Switch values
//	RAFTKV_FAULT_CLOCK  a file containing a signed wall clock offset in milliseconds
//	RAFTKV_FAULT_DISK   a file; log and vote writes block while it exists
//	RAFTKV_FAULT_BREAK  a directory of breakpoints; see Breakpoint
//	RAFTKV_SLOW_DISK    a delay for each log write and for both syncs of a term or vote, on Linux
//	RAFTKV_DISK_RATE    a limit for log writes in bytes per second, on Linux
//
// The "slowdisk" tag enables only the last two.
package faults

// Switch names an injectable bug.
type Switch string

const (
	// VerifyLeader uses hashicorp/raft's VerifyLeader as the read barrier. That method is unsafe,
	// because it counts responses to earlier requests and responses from learners.
	VerifyLeader Switch = "verify-leader"
	// AckEarly acknowledges log entries before they are durable.
	AckEarly Switch = "ack-before-disk"
	// ApplyEarly makes the leader apply an entry and reply before its own write is durable.
	ApplyEarly Switch = "apply-before-disk"
	// LocalClock makes Apply use the node's own clock.
	LocalClock Switch = "local-clock"
	// DropTail makes a follower skip the last proposal of an entry that has several.
	DropTail Switch = "drop-tail"
	// LoseElement occasionally sends a blocked client a timeout reply instead of the element that
	// was popped for it.
	LoseElement Switch = "lose-element"
	// DoubleElement occasionally sends a blocked client the previous client's reply.
	DoubleElement Switch = "double-element"
	// NoFence makes a follower treat forwarded writes as lost as soon as its result stream from the
	// leader ends, instead of waiting for the next fence to learn their outcome.
	NoFence Switch = "no-fence"
	// IgnoreBound serves bounded-staleness reads regardless of the state's age.
	IgnoreBound Switch = "ignore-bound"
	// StaleBackup makes each backup contain the state as of the node's previous backup.
	StaleBackup Switch = "stale-backup"
	// Poison makes writes to certain keys crash or stall every process that applies them. See
	// Detonate.
	Poison Switch = "poison"
)

// Bugs in search.
const (
	// StaleIndex often leaves a write out of the search indexes.
	StaleIndex Switch = "stale-index"
	// UncheckedSlots merges the groups' search results even if they omit or repeat slots.
	UncheckedSlots Switch = "unchecked-slots"
)

// Bugs in the router.
const (
	// RouteReversed resends refused requests in reverse order.
	RouteReversed Switch = "route-reversed"
	// RouteTwice resends the writes whose stream broke before their replies.
	RouteTwice Switch = "route-twice"
)

// Bugs in the move of slots between groups.
const (
	// UncheckedReads skips the ownership check for reads.
	UncheckedReads Switch = "unchecked-reads"
	// TakeEarly makes the target serve the slots as soon as the copy is complete, before GIVE.
	TakeEarly Switch = "take-before-give"
	// LeaveChanges drops the keys that changed just before the freeze.
	LeaveChanges Switch = "leave-changes"
	// LeaveReplies drops the stored exactly-once replies.
	LeaveReplies Switch = "leave-replies"
	// LeaveToken does not raise the target's fencing token.
	LeaveToken Switch = "leave-token"
	// NoClockOffset does not convert deadlines to the target's log time.
	NoClockOffset Switch = "no-clock-offset"
)
