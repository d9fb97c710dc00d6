package broadcast

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/glob"
)

// topic identifies a channel or pattern.
type topic struct {
	kind api.SubscriptionKind
	name string
}

// follower is what the leader knows about a follower's subscribers. It is guarded by Hub.mu.
type follower struct {
	listens  bool // the follower wants all messages
	complete bool // topics has been complete since some report; never set for an older binary
	// topics holds the number of subscribers by kind and name.
	topics [numKinds]map[string]int
}

// set records the number of subscribers of t.
func (f *follower) set(t topic, clients int) {
	names := &f.topics[t.kind]
	if clients == 0 {
		if delete(*names, t.name); len(*names) == 0 {
			*names = nil
		}
		return
	}
	if *names == nil {
		*names = make(map[string]int)
	}
	(*names)[t.name] = clients
}

// receivers returns the number of the follower's subscriptions that match m.
func (f *follower) receivers(m *api.Message) int {
	if m.Shard {
		return f.topics[api.ShardSubscription][string(m.Channel)]
	}
	n := f.topics[api.ChannelSubscription][string(m.Channel)]
	for pattern, clients := range f.topics[api.PatternSubscription] {
		if glob.Match(pattern, m.Channel) {
			n += clients
		}
	}
	return n
}

// mayHaveSubscribers returns false only if the follower is known to have no subscriber.
func (f *follower) mayHaveSubscribers() bool {
	for _, names := range f.topics {
		if len(names) > 0 {
			return true
		}
	}
	return f.listens && !f.complete
}

// audience tracks whether log entries may claim that there are no subscribers.
type audience struct {
	// noFollowerListens is set while this node leads and no follower can have a subscriber.
	noFollowerListens atomic.Bool

	mu sync.Mutex // guards claims
	// claims has a channel for each recent entry that claims that there are no subscribers. It is closed
	// when the entry has an outcome.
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

// awaitClaims waits for the outcomes of the entries in flight that claim that there are no subscribers.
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
	if f == nil {
		return nil
	}
	complete, err := readReport(body, f.set)
	if err != nil {
		return err
	}
	if complete && !f.complete {
		f.complete = true
		h.arrivedLocked(l, from.ID())
	}
	h.refreshAudienceLocked()
	if len(h.audience.pendingClaims()) == 0 {
		return from.Send(codeReported, nil)
	}
	go func() { // at most one per feed, because the follower waits for the acknowledgment
		ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
		defer cancel()
		h.audience.awaitClaims(ctx)
		if from.Send(codeReported, nil) != nil {
			from.Close()
		}
	}()
	return nil
}

// countLocked returns the number of subscriptions that match m on all followers but except.
func (l *leaderState) countLocked(m *api.Message, except Feed) (n int) {
	for feed, f := range l.feeds {
		if feed != except && f.listens {
			n += f.receivers(m)
		}
	}
	return n
}
