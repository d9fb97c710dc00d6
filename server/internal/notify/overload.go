package notify

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
)

// filterAbove is the queue size above which notifications are matched against the subscriptions before they are queued.
// Matching runs with the Machine's lock held, so it is skipped while the queue is short.
const filterAbove = 4 << 20

// overload is the state of a queue that is longer than filterAbove.
type overload struct {
	queued map[interest.Topic]int  // bytes that each subscription has added beyond filterAbove
	lost   map[interest.Topic]bool // subscriptions that have used up their share of the queue
}

// A filter decides which notifications join a long queue.
type filter struct {
	overload
	composer composer
	matched  []interest.Topic

	// skipped counts the messages that were filtered out of the log entry at index since its last queued item. The
	// entry's next item takes over the count.
	index   uint64
	skipped int
}

// filterLastLocked removes the item that was just queued if the queue is longer than filterAbove, and no matching
// subscription has capacity for the item.
func (s *Sender) filterLastLocked() {
	f, b := &s.filter, &s.queue
	n := &b.list[len(b.list)-1]
	if f.skipped > 0 && f.index == n.index {
		n.skipped = f.skipped
	}
	if f.skipped = 0; b.size() <= filterAbove {
		return
	}
	start, messages := len(b.keys)-n.length-n.fields, 0
	f.matched = f.matched[:0]
	f.composer.compose(n, b.keys[start:], func(channel, _ []byte) {
		f.matched = s.Match(f.matched, channel)
		messages++
	})
	if size := itemBytes + n.length + n.fields; !f.admit(size, b.size()-size, s.QueueLimit()) {
		f.index, f.skipped = n.index, n.skipped+messages
		b.list, b.keys = b.list[:len(b.list)-1], b.keys[:start]
	}
}

// admit reports whether any subscription in f.matched may add size bytes to the queue, which now holds queued bytes. It
// charges the subscriptions that may, and marks the others as lost.
func (f *filter) admit(size, queued, limit int) (wanted bool) {
	if len(f.matched) > 0 && f.queued == nil {
		f.queued, f.lost = make(map[interest.Topic]int), make(map[interest.Topic]bool)
	}
	for i, t := range f.matched {
		switch {
		case f.lost[t] || slices.Contains(f.matched[:i], t):
		case interest.Exceeds(f.queued[t], queued, limit):
			f.lost[t] = true
		default:
			f.queued[t] += size
			wanted = true
		}
	}
	return wanted
}

// MayMatch reports whether a subscription can match the channel of any notification.
func MayMatch(k api.SubscriptionKind, name string) bool {
	literal, open := name, false // open means that anything may follow literal
	if i := strings.IndexAny(name, `*?[\`); k == api.PatternSubscription && i >= 0 {
		literal, open = name[:i], true
	}
	return k <= api.PatternSubscription && slices.ContainsFunc([]string{"__key", "__subkey"}, func(prefix string) bool {
		return strings.HasPrefix(literal, prefix) || open && strings.HasPrefix(prefix, literal)
	})
}
