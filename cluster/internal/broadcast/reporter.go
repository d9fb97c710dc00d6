package broadcast

import (
	"context"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
)

// maxReport is the size at which a report is cut off and continued in the next one.
const maxReport = 256 << 10

// A reporter sends a follower's subscriptions to the leader, so that the leader can count a message's receivers without
// asking, and can skip the messages that have no receiver on the follower. One report is in flight at a time, and
// changes made meanwhile share the next. It implements api.SubscriptionWatcher, and lives as long as its feed.
type reporter struct {
	feed     Feed
	watchdog *watchdog
	filters  bool // the leader sends only the messages that match the reports
	foreign  bool // the leader is in another group, and has no shard messages for this node

	mu       sync.Mutex    // guards the fields below; no other lock of the Hub is acquired under it
	unsent   map[topic]int // the latest number of subscribers of each changed topic
	changes  uint64        // number of changes recorded
	sent     uint64        // changes that the leader will know once it acknowledges the report in flight
	acked    uint64        // changes that the leader knows
	busy     bool          // a report is in flight, or start has not been called
	stopped  bool
	progress chan struct{} // closed when acked or stopped changes; nil without waiters
}

// Changed implements api.SubscriptionWatcher.
func (r *reporter) Changed(s api.Subscription) {
	if r.foreign && s.Kind >= api.ShardSubscription || !r.filters && s.Kind > api.ShardSubscription {
		return
	}
	t := topic{Kind: s.Kind, Name: s.Name}
	if !r.filters {
		t = forOlderLeader(t)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unsent == nil {
		r.unsent = make(map[topic]int)
	}
	r.unsent[t] = s.Clients
	if r.changes++; !r.busy {
		r.sendLocked()
	}
}

// Sync implements api.SubscriptionWatcher. If the leader filters messages, delivery depends on the report, so Sync
// waits until the report is acknowledged or the uplink's watchdog aborts the feed. An older leader uses reports only to
// count receivers, so Sync gives up after joinTimeout.
func (r *reporter) Sync(ctx context.Context) {
	if !r.filters {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, joinTimeout)
		defer cancel()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for want := r.changes; r.acked < want && !r.stopped && ctx.Err() == nil; {
		if r.progress == nil {
			r.progress = make(chan struct{})
		}
		progress := r.progress
		r.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
		}
		r.mu.Lock()
	}
}

// start sends the first report, even if it is empty.
func (r *reporter) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sendLocked()
}

// onAck handles the leader's acknowledgment of the report in flight.
func (r *reporter) onAck() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acked, r.busy = r.sent, false
	r.notifyLocked()
	if len(r.unsent) > 0 {
		r.sendLocked()
	}
}

// awaitsAck reports whether a report is in flight.
func (r *reporter) awaitsAck() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.busy
}

// stop releases the callers of Sync.
func (r *reporter) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	r.notifyLocked()
}

func (r *reporter) sendLocked() {
	body := []byte{reportPartial}
	for t, clients := range r.unsent {
		if len(body) >= maxReport {
			break
		}
		body = appendSubscription(body, t, clients)
		delete(r.unsent, t)
	}
	if len(r.unsent) == 0 {
		body[0], r.sent, r.unsent = reportComplete, r.changes, nil
	}
	if r.busy = true; r.filters {
		r.watchdog.start()
	}
	if r.feed.Send(codeReport, body) != nil {
		r.feed.Close() // the node rejoins and reports everything again
	}
}

func (r *reporter) notifyLocked() {
	if r.progress != nil {
		close(r.progress)
		r.progress = nil
	}
}
