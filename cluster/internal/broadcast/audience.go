package broadcast

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// audience tracks whether log entries may claim that there are no subscribers.
type audience struct {
	// noFollowerListens is set while this node leads and no follower can have a subscriber.
	noFollowerListens atomic.Bool

	mu sync.Mutex // guards claims
	// claims has a channel for each recent log entry that records a number of subscribers, or that there are none. The
	// channel is closed when the entry has an outcome.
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

// claim makes new subscriptions wait until done is closed. BeginEntry removes the claim afterwards.
func (a *audience) claim(done <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.claims = append(a.claims, done)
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
