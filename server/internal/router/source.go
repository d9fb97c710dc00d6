package router

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
)

// An EventKind is the type of an Event. The values are part of the wire format.
type EventKind uint8

// The kinds of events.
const (
	KeyChanged   EventKind = iota + 1 // Name is the key
	AllChanged                        // any key may have changed
	Notification                      // Name is the channel
	ShardMessage                      // Name is the channel

	// The next three are not passed to FeedConfig.Deliver. In entryStarts, Name is the log index of the
	// notifications that follow, or 0 for a read. Payload is the number of the entry's earlier notifications.
	entryStarts
	nodeStops     // the feed should move to another node
	acceptsFilter // the node knows OpFilter

	MessagesLost // the subscribers of Name have missed messages; Payload is the kind of subscription
)

// An Event is what a feed carries.
type Event struct {
	Kind          EventKind
	Name, Payload []byte
	// Client is set in a KeyChanged that a routed client has caused: it is the client's ID on its own node.
	Client int64
}

// A Follower is the routed session of another node's feed.
type Follower interface {
	// Push queues a complete message without blocking. It must not retain the message.
	Push(message []byte)
}

// A Source sends this group's events to the routers that follow it. It costs nothing without followers. It is safe
// for concurrent use.
type Source struct {
	// Listen subscribes to the changes of keys; see fsm.Machine.
	Listen func(notify func([]fsm.Event)) (stop func())

	Messages MessageSource

	origins  sync.Map // maps the ID of a routed session to the ID of its client
	changes  followers
	awaited  followers   // the followers of messages that HandOver waits for; see Stay
	stopping atomic.Bool // set under mu

	mu   sync.Mutex // serializes changes to the followers
	stop func()     // guarded by mu; set while there are followers of changes
}

// followers is a list that is replaced rather than modified.
type followers struct{ list atomic.Pointer[[]Follower] }

func (fs *followers) load() []Follower {
	if list := fs.list.Load(); list != nil {
		return *list
	}
	return nil
}

func (fs *followers) add(f Follower) {
	list := append(slices.Clone(fs.load()), f)
	fs.list.Store(&list)
}

func (fs *followers) remove(f Follower) {
	list := slices.DeleteFunc(slices.Clone(fs.load()), func(other Follower) bool { return other == f })
	fs.list.Store(&list)
}

func (fs *followers) push(w *resp.Writer) {
	for _, f := range fs.load() {
		f.Push(w.Bytes())
	}
}

// FollowMessages sends f the notifications and shard messages until Leave. filters means that the router knows OpFilter.
func (s *Source) FollowMessages(f MessageFollower, filters bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Messages.add(f, filters)
	if s.awaited.add(f); s.stopping.Load() {
		f.Push(newEvent(nodeStops, nil, nil))
	}
}

// FollowChanges sends f the names of the keys that change until Leave.
func (s *Source) FollowChanges(f Follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changes.add(f); s.stop == nil {
		s.stop = s.Listen(s.onChanges)
	}
}

// Leave undoes FollowMessages or FollowChanges.
func (s *Source) Leave(f Follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Messages.remove(f)
	s.awaited.remove(f)
	if s.changes.remove(f); len(s.changes.load()) == 0 && s.stop != nil {
		s.stop()
		s.stop = nil
	}
}

// HandOver asks the followers of messages to move to another node. It returns when each has called Leave or Stay, or
// when ctx is done.
func (s *Source) HandOver(ctx context.Context) {
	const pollInterval = 5 * time.Millisecond
	s.mu.Lock()
	s.stopping.Store(true)
	s.Messages.push(newEvent(nodeStops, nil, nil))
	s.mu.Unlock()
	for len(s.awaited.load()) > 0 && ctx.Err() == nil {
		sleep.For(ctx, pollInterval)
	}
}

// Stay records that f has no other node to move to.
func (s *Source) Stay(f Follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited.remove(f)
}

// IsStopping reports whether HandOver was called.
func (s *Source) IsStopping() bool { return s.stopping.Load() }

// SetOrigin records which client a routed session serves, until ForgetOrigin.
func (s *Source) SetOrigin(session, client int64) { s.origins.Store(session, client) }

// ForgetOrigin undoes SetOrigin.
func (s *Source) ForgetOrigin(session int64) { s.origins.Delete(session) }

// Origin returns the ID of the client behind a session, which is the session's own unless it is routed.
func (s *Source) Origin(session int64) int64 {
	if client, ok := s.origins.Load(session); ok {
		return client.(int64)
	}
	return session
}

func (s *Source) onChanges(events []fsm.Event) {
	w := resp.NewWriter(3, nil)
	for i := range events {
		if e := &events[i]; e.Kind == fsm.Flushed || e.Kind == fsm.Replaced {
			writeEvent(w, AllChanged, nil, nil)
		} else {
			writeEvent(w, KeyChanged, e.Key, number(s.Origin(e.Client)))
		}
	}
	s.changes.push(w)
}

// ChangeAll makes the followers flush their clients' caches. It never blocks.
func (s *Source) ChangeAll() { s.onChanges([]fsm.Event{{Kind: fsm.Replaced}}) }

func writeEvent(w *resp.Writer, kind EventKind, name, payload []byte) {
	w.Push(3)
	w.Int(int64(kind))
	w.Bulk(name)
	w.Bulk(payload)
}
