package pubsub

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
)

// Listening reports whether a published message could reach a local client. Subscriptions to
// Sentinel events do not count. It is lock-free.
func (t *Table) Listening() bool { return t.reachable.Load() > 0 }

// Watch passes w all subscriptions that a published message can match, and then every change to
// them. It replaces the previous watcher; nil removes it.
func (t *Table) Watch(w api.SubscriptionWatcher) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.watcher = w; w == nil {
		return
	}
	for k := range numKinds {
		for _, tp := range t.topics[k] {
			if s := tp.subscription(k); s.Clients > 0 && !onlyForEvents(k, tp.name) {
				w.Changed(s)
			}
		}
	}
}

// Sync waits briefly until the watcher has passed on all changes made so far.
func (t *Table) Sync(ctx context.Context) {
	t.mu.Lock()
	w := t.watcher
	t.mu.Unlock()
	if w != nil {
		w.Sync(ctx)
	}
}

// TakeChanged reports whether a change to c's subscriptions was recorded since the last call.
func (c *Client) TakeChanged() bool { return c.changed.Load() && c.changed.Swap(false) }

// reportLocked records that c has joined (delta 1) or left (delta -1) tp.
func (t *Table) reportLocked(c *Client, k Kind, tp *topic, delta int64) {
	if c.OnlyEvents || onlyForEvents(k, tp.name) {
		return
	}
	t.reachable.Add(delta)
	c.changed.Store(true)
	if t.watcher != nil {
		t.watcher.Changed(tp.subscription(k))
	}
}

func (tp *topic) subscription(k Kind) api.Subscription {
	return api.Subscription{Kind: k, Name: tp.name, Clients: len(tp.clients) - tp.onlyEvents}
}

func onlyForEvents(k Kind, name string) bool { return k == Channel && IsSentinelChannel(name) }
