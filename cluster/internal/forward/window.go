package forward

import (
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A lane is a class of groups that share a window. Groups are sent in order within a lane, so a short write never waits
// behind a bulk load, and short writes never starve a long one.
type lane uint8

const (
	shortLane lane = iota
	bulkLane
	chunkedLane
	blockingLane // has no window, because a blocking command may stay unanswered forever
	numLanes
)

// maxShort is the size of the largest group in shortLane.
const maxShort = 16 << 10

// windows limits the bytes of each lane that are sent and unanswered, and thereby the leader's memory for this node's
// proposals. The windows of shortLane and bulkLane together fit into a feed's send buffer. The chunks of chunkedLane
// are sent one at a time.
var windows = [blockingLane]int{shortLane: 8 << 20, bulkLane: 32 << 20, chunkedLane: 128 << 20}

// A group that the leader had no capacity for is sent again with exponential backoff between these delays.
const minResendDelay, maxResendDelay = 20 * time.Millisecond, time.Second

func (g *group) lane() lane {
	switch {
	case g.blocking:
		return blockingLane
	case g.large():
		return chunkedLane
	case g.size > maxShort:
		return bulkLane
	}
	return shortLane
}

// fitsLocked reports whether the window has space for g. An empty window takes a group of any size.
func (f *Follower) fitsLocked(g *group) bool {
	l := g.lane()
	return l == blockingLane || f.sentBytes[l] == 0 || f.sentBytes[l]+g.size <= windows[l]
}

// setSentLocked adds g to its window or removes it.
func (f *Follower) setSentLocked(g *group, sent bool) {
	if g.sent == sent {
		return
	}
	if g.sent = sent; sent {
		f.sentBytes[g.lane()] += g.size
		f.countLeaseLocked(g, 1)
		return
	}
	f.countLeaseLocked(g, -1)
	if f.sentBytes[g.lane()] -= g.size; len(f.queue) > 0 {
		f.signal()
	}
}

// resendLaterLocked requeues a group after the leader has refused all its remaining proposals for lack of capacity. The
// proposals get new tickets, because refusals of the old tickets may still arrive, one for each proposal.
func (f *Follower) resendLaterLocked(failed failures, g *group) failures {
	switch {
	case g.canceled:
		return f.failLocked(failed, g, 0, nil)
	case g.unserved:
		return f.failLocked(failed, g, 0, api.ErrOutdated)
	}
	f.setSentLocked(g, false)
	f.issueTicketsLocked(g)
	delay := min(minResendDelay<<min(g.resends, 8), maxResendDelay)
	g.since, g.resends = time.Now(), g.resends+1
	g.resendAt = g.since.Add(delay)
	i, _ := slices.BinarySearchFunc(f.queue, g, bySeq)
	f.queue = slices.Insert(f.queue, i, g)
	time.AfterFunc(delay, f.signal)
	return failed
}
