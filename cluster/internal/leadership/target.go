package leadership

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/ranking"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

const (
	// paceRounds is how many times in a row a target must catch up before proposals are paused.
	paceRounds = 3
	// A voter that lacks more than maxBacklog bytes of committed entries is a last choice. Each entry
	// counts as at least minEntryCost, which bounds the number of entries read to find out.
	maxBacklog   = 256 << 10
	minEntryCost = 256
	// maxBacklogRead is how long Lags waits for hasBacklog, which reads the log.
	maxBacklogRead = 50 * time.Millisecond
	// After a failed transfer, its target is not tried for minBackoff, doubling up to maxBackoff.
	minBackoff, maxBackoff = 2 * time.Second, time.Minute
	// badLinkMemory is how long a target that had a bad link must show that all its links are good.
	badLinkMemory = time.Minute
)

// Lags reports whether a voter is unlikely to take over from this leader promptly. It only ranks
// candidates; awaitPace decides.
func (t *Transferer) Lags(id string, p peer.Progress) bool {
	r := t.State.Raft.Load()
	if r == nil || r.State() != raft.Leader {
		return false
	}
	if t.backoff.remaining(id) > 0 {
		return true
	}
	if t.blockedReads.Load() > 0 {
		return false
	}
	result := make(chan bool, 1)
	go func() { result <- t.hasBacklog(id, p) }()
	select {
	case lags := <-result:
		return lags
	case <-time.After(maxBacklogRead): // a leader whose disk hangs must still find its successor
		t.blockedReads.Add(1)
		go func() { <-result; t.blockedReads.Add(-1) }()
		return true
	}
}

// hasBacklog reports whether a voter lacks more than maxBacklog of the committed entries. It may read the disk.
func (t *Transferer) hasBacklog(id string, p peer.Progress) bool {
	r := t.State.Raft.Load()
	committed, backlog := r.CommitIndex(), 0
	for index := max(p.Last, t.Acks.StoredBy(id, r.CurrentTerm())) + 1; index <= committed; index++ {
		var e raft.Log
		if !t.State.ReadLog(index, &e) { // compacted, so the voter needs a snapshot
			return true
		}
		if backlog += max(len(e.Data), minEntryCost); backlog > maxBacklog {
			return true
		}
	}
	return false
}

// awaitPace waits up to LeaderWait until the target keeps pace with the majority. Writes continue
// meanwhile. In each round the target must store, within catchUpTimeout, what was committed when the
// round began. That measures its backlog in time, whatever the size of the entries and the speed of
// its link and disk.
func (t *Transferer) awaitPace(ctx context.Context, id string, term uint64, rounds int) error {
	ctx, cancel := context.WithTimeout(ctx, t.LeaderWait)
	defer cancel()
	_, serving := t.Leadership.Serving() // otherwise there are no writes for the backoff to protect
	if rest := t.backoff.remaining(id); serving && rest > 0 && (rest >= t.LeaderWait || !sleep.For(ctx, rest)) {
		return api.Refusef("leadership not transferred: the last transfer to %s failed; try again in %v", id, rest.Truncate(time.Second)+time.Second)
	}
	for passed := 0; passed < rounds; {
		switch {
		case t.awaitStored(ctx, id, term, t.State.Raft.Load().CommitIndex()):
			passed++
		case !t.State.ReplicatesTo(id, term):
			return errNotLeading
		case ctx.Err() != nil:
			return errBehind(id)
		default:
			passed = 0
		}
	}
	return nil
}

var errNotLeading = api.Refusef("leadership not transferred: the leader or the membership has changed")

func errBehind(id string) error {
	return api.Refusef("leadership not transferred: %s has not caught up with the log", id)
}

// awaitStored reports whether a voter acknowledges the log up to index within catchUpTimeout.
func (t *Transferer) awaitStored(ctx context.Context, id string, term, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, t.catchUpTimeout(id))
	defer cancel()
	for t.State.ReplicatesTo(id, term) {
		if t.Acks.StoredBy(id, term) >= index {
			return true
		}
		if !sleep.For(ctx, time.Millisecond) {
			break
		}
	}
	return false
}

// catchUpTimeout is the longest that proposals stay paused for a target that lacks entries.
func (t *Transferer) catchUpTimeout(id string) time.Duration {
	_, write := t.Latency(id)
	return 2*t.electionTimeout(id) + replica.StoreTime(write)
}

// electionTimeout returns this node's election timeout, or the target's if its distance makes that longer.
func (t *Transferer) electionTimeout(id string) time.Duration {
	own := replica.Timing{Heartbeat: t.State.Raft.Load().ReloadableConfig().ElectionTimeout}
	roundTrip, _ := t.Latency(id)
	return own.Stretched(roundTrip).Heartbeat
}

// badLinks remembers the targets that had a bad link. Probes congest a slow link, which raises the estimate of its
// round trip, and with it the time that the next probes may take. If surveys are repeated, one of them will therefore
// find such a link fair. The zero value is ready to use.
type badLinks struct {
	mu   sync.Mutex
	seen map[string]time.Time // guarded by mu; by target
}

// judge records a survey's result for a target. It returns that result, but Bad for Fair within badLinkMemory of a
// result that was Bad.
func (b *badLinks) judge(id string, worst ranking.Link) ranking.Link {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.seen == nil {
		b.seen = make(map[string]time.Time)
	}
	switch {
	case worst == ranking.Bad:
		b.seen[id] = time.Now()
	case worst == ranking.Good:
		delete(b.seen, id)
	case time.Since(b.seen[id]) < badLinkMemory:
		return ranking.Bad
	}
	return worst
}

// targetBackoff spaces out the transfers to targets that have failed. The zero value is ready to use.
type targetBackoff struct {
	mu     sync.Mutex
	failed map[string]backoff // guarded by mu; by target
}

func (b *targetBackoff) remaining(id string) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failed[id].remaining()
}

// record records the outcome of a transfer that paused proposals.
func (b *targetBackoff) record(id string, succeeded bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if succeeded {
		delete(b.failed, id)
		return
	}
	if b.failed == nil {
		b.failed = make(map[string]backoff)
	}
	b.failed[id] = b.failed[id].next(minBackoff, maxBackoff)
}

// backoff is the waiting period after a failure. The zero value means no failure.
type backoff struct {
	length time.Duration
	end    time.Time
}

func (b backoff) remaining() time.Duration { return max(time.Until(b.end), 0) }

// next returns the period after another failure. It is twice as long as b, unless b ended long ago.
func (b backoff) next(shortest, longest time.Duration) backoff {
	length := shortest
	if time.Since(b.end) < longest {
		length = min(2*b.length, longest)
	}
	return backoff{length, time.Now().Add(length)}
}
