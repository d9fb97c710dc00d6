package broadcast

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
)

// audience tracks whether log entries may claim that there are no subscribers.
type audience struct {
	// noFollowerListens is set while this node leads and no follower can have a subscriber.
	noFollowerListens atomic.Bool

	mu sync.Mutex // guards claims
	// claims has a channel for each recent entry that claims that there are no subscribers, or counts them.
	// It is closed when the entry has an outcome.
	claims []<-chan struct{}
}

// BeginEntry reports whether any node may have a subscriber, for the log entry that is being built.
// If it returns false, new subscriptions are not confirmed until done is closed, so a script never gets 0
// from PUBLISH after a client has seen its SUBSCRIBE succeed. It does not wait for deliveries.
func (h *Hub) BeginEntry(done <-chan struct{}) (subscribers bool) {
	a := &h.audience
	a.mu.Lock()
	defer a.mu.Unlock()
	a.claims = slices.DeleteFunc(a.claims, isClosed)
	if !a.noFollowerListens.Load() || h.Listening() {
		return true
	}
	a.claims = append(a.claims, done)
	return false
}

// CountReceivers returns the subscriptions on all nodes that match each name as a channel, and as a shard channel. New
// subscriptions are not confirmed until done is closed. A follower that has not yet joined a new leader is not counted,
// because an application may wait for an answer from each receiver, and would wait forever for one that does not exist.
func (h *Hub) CountReceivers(names [][]byte, done <-chan struct{}) (channel, shard []int) {
	a := &h.audience
	a.mu.Lock()
	a.claims = append(a.claims, done) // first, so that a subscription is either counted or waits
	a.mu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	channel, shard = make([]int, len(names)), make([]int, len(names))
	for i, name := range names {
		channel[i] = h.countLocked(&api.Message{Channel: name})
		shard[i] = h.countLocked(&api.Message{Channel: name, Shard: true})
	}
	return channel, shard
}

// countLocked returns the number of subscriptions in this group that match m.
func (h *Hub) countLocked(m *api.Message) (n int) {
	if h.Receivers != nil {
		n = h.Receivers(m.Shard, m.Channel)
	}
	if h.lead == nil {
		return n
	}
	for feed, f := range h.lead.feeds {
		if f.wants(m) && !isForeign(feed) {
			n += countClients(f.topics.Match(m))
		}
	}
	return n
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// pendingClaims returns the claims of the entries in flight.
func (a *audience) pendingClaims() []<-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(a.claims), isClosed)
}

// awaitClaims waits for the outcomes of the entries in flight that have a claim.
func (a *audience) awaitClaims(ctx context.Context) {
	for _, done := range a.pendingClaims() {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// refreshAudienceLocked recomputes noFollowerListens.
func (h *Hub) refreshAudienceLocked() {
	none := h.lead != nil && h.lead.open
	if none {
		for _, f := range h.lead.feeds {
			none = none && !f.mayHaveSubscribers()
		}
	}
	h.audience.noFollowerListens.Store(none)
}

// handleReport applies a follower's report and acknowledges it.
func (h *Hub) handleReport(l *leaderState, from Feed, body []byte) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := l.feeds[from]
	if f == nil || h.lead != l {
		return nil
	}
	complete, err := readReport(body, f.topics.Put)
	if err != nil {
		return err
	}
	if complete && !f.complete {
		if f.complete = true; f.resumed {
			h.startFilteringLocked(f)
		}
		h.arrivedLocked(l, from.ID())
	}
	h.refreshAudienceLocked()
	if len(h.audience.pendingClaims()) == 0 {
		return h.sendNumberedLocked(f, codeReported, nil)
	}
	go func() { // at most one per feed, because the follower waits for the acknowledgment
		ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
		defer cancel()
		h.audience.awaitClaims(ctx)
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.lead == l && l.feeds[from] == f && h.sendNumberedLocked(f, codeReported, nil) != nil {
			from.Close()
		}
	}()
	return nil
}
