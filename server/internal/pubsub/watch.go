package pubsub

import (
	"context"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
)

// Listening reports whether a published message could reach a local client. Subscriptions to
// Sentinel events do not count. It is lock-free.
func (t *Table) Listening() bool { return t.reachable.Load() > 0 }

// Watch passes w all subscriptions that a published message can match, and then every change to
// them, until stop is called.
func (t *Table) Watch(w api.SubscriptionWatcher) (stop func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watchers = append(slices.Clip(t.watchers), w)
	for k := range numKinds {
		for _, tp := range t.topics[k] {
			if s := tp.subscription(k); s.Clients > 0 && !onlyForEvents(k, tp.name) {
				w.Changed(s)
			}
		}
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.watchers = slices.DeleteFunc(slices.Clone(t.watchers), func(other api.SubscriptionWatcher) bool { return other == w })
	}
}

// Sync waits until the watchers have passed on all changes made so far.
func (t *Table) Sync(ctx context.Context) {
	t.mu.Lock()
	watchers := t.watchers
	t.mu.Unlock()
	for _, w := range watchers {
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
	for _, w := range t.watchers {
		w.Changed(tp.subscription(k))
	}
}

func (tp *topic) subscription(k Kind) api.Subscription {
	return api.Subscription{Kind: k, Name: tp.name, Clients: len(tp.clients) - tp.onlyEvents}
}

func onlyForEvents(k Kind, name string) bool { return k == Channel && IsSentinelChannel(name) }
