package router

import (
	"context"
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/fsm/wire"
)

// maxFilterChunk is the size at which a report of subscriptions is split, and continues in another call of OpFilter.
const maxFilterChunk = 64 << 10

// A filter reports this node's subscriptions to the node at the other end of a relay, the source. The source then sends
// only the matching messages. A filter implements api.SubscriptionWatcher.
type filter struct {
	// needs is FeedConfig.Needs for the relay's group.
	needs    func(api.Subscription) (report, await bool)
	kick     chan<- struct{} // asks the feed for a round: a report, followed by OpSync
	accepted atomic.Bool     // the source supports OpFilter, which older binaries do not

	mu       sync.Mutex // guards the fields below
	unsent   map[interest.Topic]int
	started  bool          // the first report has been taken; until then the source sends everything
	awaited  chan struct{} // closed when the source knows of the new subscriptions in unsent; nil if there are none
	inFlight chan struct{} // likewise for the report of the current round
}

// Changed implements api.SubscriptionWatcher.
func (f *filter) Changed(s api.Subscription) {
	report, await := f.needs(s)
	if !report {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unsent == nil {
		f.unsent = make(map[interest.Topic]int)
	}
	t := interest.Topic{Kind: s.Kind, Name: s.Name}
	f.unsent[t] = s.Clients
	if !f.started && s.Clients == 0 {
		delete(f.unsent, t) // an older source gets no reports, so unsent would grow forever
	}
	if !f.started || s.Clients == 0 {
		return
	}
	if signal(f.kick); await && f.awaited == nil {
		f.awaited = make(chan struct{})
	}
}

// Sync implements api.SubscriptionWatcher. The feed's timeout limits the wait.
func (f *filter) Sync(ctx context.Context) {
	f.mu.Lock()
	known := f.awaited
	if known == nil {
		known = f.inFlight
	}
	f.mu.Unlock()
	if known != nil {
		select {
		case <-known:
		case <-ctx.Done():
		}
	}
}

// isAwaited reports whether Sync would wait.
func (f *filter) isAwaited() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.awaited != nil || f.inFlight != nil
}

// take starts a round. It returns the unreported changes, encoded as one argument for each call of OpFilter.
func (f *filter) take() (chunks [][]byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.accepted.Load() {
		return nil
	}
	if f.started && len(f.unsent) == 0 {
		return nil
	}
	chunk := []byte{0}
	for t, clients := range f.unsent {
		if len(chunk) >= maxFilterChunk {
			chunks, chunk = append(chunks, chunk), []byte{0}
		}
		chunk = binary.AppendUvarint(append(chunk, byte(t.Kind)), uint64(clients))
		chunk = append(binary.AppendUvarint(chunk, uint64(len(t.Name))), t.Name...)
	}
	chunk[0] = 1
	f.unsent, f.started, f.inFlight, f.awaited = nil, true, f.awaited, nil
	return append(chunks, chunk)
}

// confirm ends the round that take has started. It reports whether the first report is now due, which happens when the
// source has announced its support for OpFilter during this round.
func (f *filter) confirm() (firstIsDue bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.inFlight != nil {
		close(f.inFlight)
		f.inFlight = nil
	}
	return f.accepted.Load() && !f.started
}

// readFilter calls put for each subscription in the argument of OpFilter.
func readFilter(b []byte, put func(t interest.Topic, clients int)) (complete bool, err error) {
	r := wire.NewCursor(b)
	complete = r.Byte() == 1
	for r.Err() == nil && r.Len() > 0 {
		kind, clients, name := api.SubscriptionKind(r.Byte()), r.Uvarint(), r.Bytes()
		if r.Require(kind <= api.ShardSubscription && clients <= math.MaxInt32); r.Err() == nil {
			put(interest.Topic{Kind: kind, Name: string(name)}, int(clients))
		}
	}
	return complete && r.Err() == nil, r.Err()
}
