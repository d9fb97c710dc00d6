package api

import "time"

// Timings holds the latencies that a node has measured since startup.
type Timings struct {
	Fsync Timing        // durable writes of the log or the vote
	Apply Timing        // log entries in the state machine
	Peers []PeerTimings // current members with any samples, sorted by ID
}

// PeerTimings holds the latencies between this node and another member.
type PeerTimings struct {
	ID string
	// RoundTrip measures progress polls, which involve neither node's disk.
	RoundTrip Timing
	// Ack measures, while this node leads, the time from sending entries until the follower
	// acknowledges them: a round trip, the follower's disk write, and any wait behind the previous
	// request.
	Ack Timing
}

// Timing describes the durations of one kind of operation.
type Timing struct {
	Histogram
	Recent Recent
}

// HistogramBounds are the inclusive upper bounds of a Histogram's buckets.
var HistogramBounds = [...]time.Duration{
	25 * time.Microsecond, 50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// Histogram counts durations. Its values never decrease.
type Histogram struct {
	Count int64
	Sum   time.Duration
	// Buckets[i] counts the samples above HistogramBounds[i-1] and up to HistogramBounds[i]. Samples
	// above the last bound appear only in Count and Sum.
	Buckets [len(HistogramBounds)]int64
}

// Recent summarizes the samples in the 10 to 20 seconds that end with the latest sample. It does
// not change while the node is idle, except for Age. All fields are zero if there are no samples.
type Recent struct {
	Count       int64
	Median, P99 time.Duration // overestimated by at most 12.5%, and never above Max
	Max         time.Duration
	Age         time.Duration // time since the latest sample
}

// SlowSync is the median duration of a log write from which a disk is slow. A network volume takes
// about 1 to 5 ms.
const SlowSync = 25 * time.Millisecond

// IsSlowDisk reports whether r describes the writes of a slow disk. With few samples, such as those of
// a start, the threshold is doubled.
func (r Recent) IsSlowDisk() bool {
	const manySyncs = 10
	return r.Median >= 2*SlowSync || r.Median >= SlowSync && r.Count >= manySyncs
}

// Trace records how a log entry progressed on this node.
type Trace struct {
	Index uint64
	// Proposed is when the entry was passed to Raft. It is zero if another node proposed the entry.
	Proposed time.Time
	// Committed and Applied are when the state machine started and finished the entry.
	Committed, Applied time.Time
	// Disk is the duration of this node's latest log write. On the leader, that write stored the
	// entry.
	Disk time.Duration
	// Followers is set on the leader. It is shared and must not be modified.
	Followers []FollowerAck
}

// FollowerAck is one follower's part in committing an entry.
type FollowerAck struct {
	ID string
	// Took is the time from Trace.Proposed to the acknowledgement. It is negative if the entry was
	// committed without this follower.
	Took time.Duration
	// RoundTrip is the latest network round trip to the follower, or 0 if none was measured.
	RoundTrip time.Duration
}
