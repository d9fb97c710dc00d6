package slowlog

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A Stage is a part of a request's time on this node.
type Stage int

// The stages, in the order in which a request passes them.
const (
	Queue       Stage = iota // waiting for a leader, for earlier log entries or for a CPU
	Forward                  // on a follower, until the forwarded write was committed here
	Disk                     // the leader's log write
	Replication              // the wait for followers that outlasted the leader's log write
	Quorum                   // a read's wait for the quorum round, and for earlier writes to be applied
	Apply                    // executing the whole log entry, or executing the reads and encoding their replies
	Reply                    // waking the client's goroutine and encoding the replies to writes
	Other                    // refused and blocking commands, which have no stages
	NumStages
)

var stageNames = [NumStages]string{"queue", "forward", "disk", "replication", "quorum", "apply", "reply", "other"}

// String returns the stage's name in RAFT.SLOWLOG.
func (s Stage) String() string { return stageNames[s] }

// Stages divides a request's duration. The elements add up to that duration.
type Stages [NumStages]time.Duration

// WriteStages returns the stages of a request that began at start, took total, and was completed by
// the entry that t describes.
func WriteStages(start time.Time, total time.Duration, t *api.Trace) (s Stages) {
	take := func(d time.Duration) time.Duration {
		d = min(max(d, 0), total)
		total -= d
		return d
	}
	if t.Proposed.IsZero() {
		s[Forward] = take(t.Committed.Sub(start))
	} else {
		commit, acked := t.Committed.Sub(t.Proposed), time.Duration(0)
		for _, f := range t.Followers {
			acked = max(acked, f.Took)
		}
		s[Disk] = take(min(t.Disk, commit))
		s[Replication] = take(min(acked, commit) - s[Disk])
		s[Queue] = take(t.Committed.Sub(start) - s[Disk] - s[Replication])
	}
	s[Apply] = take(t.Applied.Sub(t.Committed))
	s[Reply] = total
	return s
}

// ReadStages returns the stages of a read that took total, of which it spent barrier in the read
// barrier.
func ReadStages(total, barrier time.Duration) (s Stages) {
	s[Quorum] = min(barrier, total)
	s[Apply] = total - s[Quorum]
	return s
}

// Waited returns the time before the commands started to execute.
func (s *Stages) Waited() time.Duration {
	return s[Queue] + s[Forward] + s[Disk] + s[Replication] + s[Quorum]
}
