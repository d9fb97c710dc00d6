package router

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/resp"
)

// A MessageFollower is the routed session of a feed of messages.
type MessageFollower interface {
	Follower
	// Backlog returns the bytes that the router has not accepted yet.
	Backlog() int
	// Abort ends the session without blocking, which tells the router that it has missed messages.
	Abort()
}

// A MessageSource sends this group's notifications and shard messages to the routers that subscribe to them. No method but
// Sync blocks. It is safe for concurrent use.
type MessageSource struct {
	// QueueLimit returns the size limit of one feed's backlog, which its subscriptions share. It must not block.
	QueueLimit func() int

	active atomic.Bool // there are feeds

	mu       sync.Mutex // guards the fields below
	feeds    []*messageFeed
	at       position               // of the last notification
	relayed  map[interest.Topic]int // the number of feeds that need each topic from the leader
	watchers []api.SubscriptionWatcher
}

// A messageFeed is the state of one router's feed.
type messageFeed struct {
	MessageFollower
	topics   interest.Set
	older    bool     // the router runs an older binary, which reports no subscriptions
	filtered bool     // topics is complete; until then the feed gets everything
	at       position // the position of the last notification, as the router has computed it
}

// allMessages stands for the subscriptions of a feed that is not filtered.
var allMessages = interest.Topic{Kind: api.RelayedAllSubscription}

// unknownPosition differs from the position of any notification.
var unknownPosition = position{index: 1<<64 - 1}

// Active reports whether any router follows the messages.
func (ms *MessageSource) Active() bool { return ms.active.Load() }

func (ms *MessageSource) add(f MessageFollower, filters bool) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if filters {
		f.Push(newEvent(acceptsFilter, nil, nil))
	}
	ms.feeds = append(ms.feeds, &messageFeed{MessageFollower: f, older: !filters, at: unknownPosition})
	ms.active.Store(true)
	ms.relayLocked(allMessages, 1)
}

func (ms *MessageSource) remove(f Follower) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if feed := ms.findLocked(f); feed != nil {
		ms.removeLocked(feed)
	}
}

func (ms *MessageSource) findLocked(f Follower) *messageFeed {
	for _, feed := range ms.feeds {
		if feed.MessageFollower == f {
			return feed
		}
	}
	return nil
}

// removeLocked removes a feed. It replaces ms.feeds with a copy, so the caller may be iterating over the slice.
func (ms *MessageSource) removeLocked(feed *messageFeed) {
	ms.feeds = slices.DeleteFunc(slices.Clone(ms.feeds), func(other *messageFeed) bool { return other == feed })
	ms.active.Store(len(ms.feeds) > 0)
	for e := range feed.topics.All() {
		if e.Kind == api.ShardSubscription {
			ms.relayLocked(interest.Topic{Kind: api.RelayedSubscription, Name: e.Name}, -1)
		}
	}
	if !feed.filtered {
		ms.relayLocked(allMessages, -1)
	}
}

func (ms *MessageSource) abortLocked(feed *messageFeed) {
	ms.removeLocked(feed)
	feed.Abort()
}

// Filter applies a call of OpFilter to the feed of f.
func (ms *MessageSource) Filter(f Follower, args [][]byte) error {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	feed := ms.findLocked(f)
	if feed == nil || len(args) != 2 {
		return errMalformed
	}
	complete, err := readFilter(args[1], func(t interest.Topic, clients int) {
		if t.Kind == api.ShardSubscription {
			delta := min(clients, 1)
			if feed.topics.Has(t) {
				delta--
			}
			ms.relayLocked(interest.Topic{Kind: api.RelayedSubscription, Name: t.Name}, delta)
		}
		feed.topics.Put(t, clients)
	})
	if complete && !feed.filtered {
		feed.filtered = true
		ms.relayLocked(allMessages, -1)
	}
	return err
}

// relayLocked adds delta to the number of feeds that need a topic. It reports the number to the watchers even if delta
// is 0. After a gap, the leader sends no more messages for a topic until it is reported again.
func (ms *MessageSource) relayLocked(t interest.Topic, delta int) {
	if ms.relayed == nil {
		ms.relayed = make(map[interest.Topic]int)
	}
	feeds := ms.relayed[t] + delta
	if ms.relayed[t] = feeds; feeds == 0 {
		delete(ms.relayed, t)
	}
	for _, w := range ms.watchers {
		w.Changed(api.Subscription{Kind: t.Kind, Name: t.Name, Clients: feeds})
	}
}

// Watch reports to w which shard channels the routers need, and then every change, until stop is called.
func (ms *MessageSource) Watch(w api.SubscriptionWatcher) (stop func()) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.watchers = append(slices.Clip(ms.watchers), w)
	for t, feeds := range ms.relayed {
		w.Changed(api.Subscription{Kind: t.Kind, Name: t.Name, Clients: feeds})
	}
	return func() {
		ms.mu.Lock()
		defer ms.mu.Unlock()
		ms.watchers = slices.DeleteFunc(slices.Clone(ms.watchers), func(other api.SubscriptionWatcher) bool { return other == w })
	}
}

// Sync waits until the watchers have passed on all changes made so far.
func (ms *MessageSource) Sync(ctx context.Context) {
	ms.mu.Lock()
	watchers := ms.watchers
	ms.mu.Unlock()
	for _, w := range watchers {
		w.Sync(ctx)
	}
}

// AppendMatches appends the routers' subscriptions that match a notification on channel.
func (ms *MessageSource) AppendMatches(topics []interest.Topic, channel []byte) []interest.Topic {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for _, feed := range ms.feeds {
		if !feed.filtered {
			topics = append(topics, allMessages)
		}
		for _, e := range feed.topics.Match(&api.Message{Channel: channel}) {
			topics = append(topics, e.Topic)
		}
	}
	return topics
}

// BeginEntry is called before the notifications of the log entry at index, or with 0 before those of a read.
func (ms *MessageSource) BeginEntry(index uint64) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.at = position{index: index}
	for _, feed := range ms.feeds {
		if feed.older {
			feed.Push(newEvent(entryStarts, strconv.AppendUint(nil, index, 10), nil))
		}
	}
}

// Skip counts n notifications of the current entry that no subscription matches.
func (ms *MessageSource) Skip(n int) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.at.count += n
}

// Notify sends a keyspace notification.
func (ms *MessageSource) Notify(channel, payload []byte) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.sendLocked(Notification, &api.Message{Channel: channel, Payload: payload})
	ms.at.count++
}

// Publish sends the message of a shard channel.
func (ms *MessageSource) Publish(m *api.Message) {
	if ms.Active() {
		ms.mu.Lock()
		defer ms.mu.Unlock()
		ms.sendLocked(ShardMessage, m)
	}
}

func (ms *MessageSource) sendLocked(kind EventKind, m *api.Message) {
	var event []byte
	for _, feed := range ms.feeds {
		matched := feed.topics.Match(m)
		unconditional := !feed.filtered || interest.IsMarker(m)
		if len(matched) == 0 && !unconditional {
			continue
		}
		queued, limit := feed.Backlog(), ms.QueueLimit()
		if !feed.filtered && queued > limit {
			ms.abortLocked(feed)
			continue
		}
		send, lost := feed.topics.Admit(matched, queued, limit)
		for _, t := range lost {
			feed.pushGap(t)
		}
		if !send && !unconditional {
			continue
		}
		if event == nil {
			event = newEvent(kind, m.Channel, m.Payload)
		}
		size := len(event)
		if kind == Notification && !feed.older {
			size += feed.pushPosition(ms.at)
		}
		feed.topics.Charge(matched, size, queued)
		feed.Push(event)
	}
}

// pushPosition sends the router the position of the notification that precedes the next one. It sends nothing if the
// router has reached that position by counting the notifications itself. It returns the bytes queued.
func (f *messageFeed) pushPosition(at position) (size int) {
	if f.at != at {
		event := newEvent(entryStarts, strconv.AppendUint(nil, at.index, 10), number(at.count))
		f.Push(event)
		size = len(event)
	}
	f.at = position{at.index, at.count + 1}
	return size
}

func (f *messageFeed) pushGap(t interest.Topic) {
	f.Push(newEvent(MessagesLost, []byte(t.Name), number(int(t.Kind))))
}

// Lose notifies the routers of their subscriptions that have missed messages at this node, as gap reports. It passes a
// shard channel to gap as a RelayedSubscription. The subscriptions of an unfiltered feed are unknown, so Lose ends such
// a feed if gap covers RelayedAllSubscription.
func (ms *MessageSource) Lose(gap api.Gap) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for _, feed := range ms.feeds {
		if !feed.filtered && gap(allMessages.Kind, allMessages.Name) {
			ms.abortLocked(feed)
			continue
		}
		for e := range feed.topics.All() {
			kind := e.Kind
			if kind == api.ShardSubscription {
				kind = api.RelayedSubscription
			}
			if !e.Lost && gap(kind, e.Name) {
				e.Lost = true
				feed.pushGap(e.Topic)
			}
		}
	}
}

func (ms *MessageSource) push(event []byte) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for _, feed := range ms.feeds {
		feed.Push(event)
	}
}

func newEvent(kind EventKind, name, payload []byte) []byte {
	w := resp.NewWriter(3, nil)
	writeEvent(w, kind, name, payload)
	return w.Bytes()
}
