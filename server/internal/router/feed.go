package router

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// A FeedKind selects what a feed carries. The values are part of the wire format.
type FeedKind string

// The kinds of feeds.
const (
	Changes  FeedKind = "changes"  // the names of the keys that change
	Messages FeedKind = "messages" // keyspace notifications, and the messages of shard channels
)

const (
	// A feed is confirmed by a read barrier every syncInterval.
	syncInterval = 250 * time.Millisecond
	// startTimeout is how long a client waits for the feeds that it needs.
	startTimeout = time.Second
	// moveAfter is how long a feed of messages stays at a working node that no longer serves the group's commands.
	moveAfter = time.Second
)

// A FeedConfig describes the consumer of the feeds of one kind.
type FeedConfig struct {
	Kind FeedKind
	// Timeout is how long a feed stays open without a new confirmation, counted from the start of the last one. A feed
	// of messages may stay open longer; see guard.
	Timeout time.Duration
	// Needed reports whether any client may still use the feeds.
	Needed func() bool
	// Deliver is called for each event of a group, in order. It must not block or retain the event.
	Deliver func(Event)
	// Gap is called when a feed ends and when it starts, because events are missed in between. For a feed of messages,
	// it is called at the start only if a client has stopped waiting for the feed. For a feed of changes, Gap must not
	// block.
	Gap func(group string)

	// Only feeds of messages use the following fields.

	// Watch reports this node's subscriptions, and then every change to them, until stop is called.
	Watch func(api.SubscriptionWatcher) (stop func())
	// Needs returns report if the group must be informed of the subscription. It also returns await if the subscription
	// can match a message of the group now, so that the subscriber must wait until the group is informed. It must not
	// block.
	Needs func(group string, s api.Subscription) (report, await bool)
}

// Feeds follows the events of all other groups while clients need them. A node has one feed per group and kind,
// however many clients it has. Feeds is safe for concurrent use.
type Feeds struct {
	FeedConfig
	router  *Router
	waiting atomic.Int32 // calls of StartFor in progress

	mu      sync.Mutex
	started bool             // guarded by mu; Start was called, and Needed has held since
	feeds   map[string]*feed // guarded by mu; by group
}

// A feed is the state of one group's feed.
type feed struct {
	kick chan struct{} // capacity 1; asks for a confirmation now

	// These are guarded by Feeds.mu.
	live  bool
	late  bool          // a client has stopped waiting for the feed to become live
	tried chan struct{} // closed after the first attempt to start
	next  chan struct{} // closed when a confirmation that has not begun yet ends
}

// NewFeeds returns feeds that are not started yet.
func (r *Router) NewFeeds(cfg FeedConfig) *Feeds {
	return &Feeds{FeedConfig: cfg, router: r, feeds: make(map[string]*feed)}
}

// StartFor is like Start, but calls need to make Needed true only once the feeds are live. A new client is thus
// spared the calls of Gap with which they start.
func (fs *Feeds) StartFor(ctx context.Context, need func()) {
	fs.waiting.Add(1)
	defer fs.waiting.Add(-1)
	fs.Start(ctx)
	need()
}

func (fs *Feeds) needed() bool { return fs.waiting.Load() > 0 || fs.Needed() }

// Start follows all other groups, now and as they are added, for as long as Needed holds. It waits briefly until the
// new feeds are live. Call it after Needed has become true.
func (fs *Feeds) Start(ctx context.Context) {
	fs.mu.Lock()
	fs.started = true
	fs.followLocked()
	var starting []chan struct{}
	for _, f := range fs.feeds {
		if !f.live {
			starting = append(starting, f.tried)
		}
	}
	fs.mu.Unlock()
	deadline := time.Now().Add(startTimeout)
	for _, tried := range starting {
		wait(ctx, tried, time.Until(deadline))
	}
	if len(starting) == 0 || ctx.Err() != nil { // a transaction does not wait, and may miss the first events
		return
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, f := range fs.feeds {
		f.late = !f.live
	}
}

// GroupsChanged starts the feeds of new groups. It does not block.
func (fs *Feeds) GroupsChanged() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.followLocked()
}

func (fs *Feeds) followLocked() {
	state := fs.router.Shards()
	if !fs.started || !state.Sharded() {
		return
	}
	for _, name := range allGroups(state) {
		if name != state.Self && fs.feeds[name] == nil {
			f := &feed{kick: make(chan struct{}, 1), tried: make(chan struct{}), next: make(chan struct{})}
			fs.feeds[name] = f
			go fs.follow(name, f)
		}
	}
}

// Covers reports whether the feeds of the groups that have answered a call are live. If one has been interrupted
// since the call began, Gap has been called.
func (fs *Feeds) Covers(call *Call) bool {
	self := fs.router.state().Self
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for i := range call.requests {
		if group := call.requests[i].group; group != self && (fs.feeds[group] == nil || !fs.feeds[group].live) {
			return false
		}
	}
	return true
}

// Sync waits until the events of the calls that have written are delivered, or their feeds have ended.
func (fs *Feeds) Sync(ctx context.Context, calls []*Call) {
	pending := make(map[*feed]chan struct{})
	fs.mu.Lock()
	for _, call := range calls {
		for i := range call.requests {
			if f := fs.feeds[call.requests[i].group]; call.writes && f != nil && f.live {
				pending[f] = f.next
				signal(f.kick)
			}
		}
	}
	fs.mu.Unlock()
	for _, confirmed := range pending {
		wait(ctx, confirmed, 2*fs.Timeout)
	}
}

// follow keeps a group's feed running while it is needed.
func (fs *Feeds) follow(group string, f *feed) {
	ctx := fs.router.ctx
	tried := sync.OnceFunc(func() { close(f.tried) })
	defer tried()
	for ; fs.keeps(group, f); sleep.For(ctx, searchInterval) {
		link := fs.router.awaitLink(ctx, group, time.Now().Add(startTimeout))
		if link != nil {
			fs.run(group, f, link, tried)
		}
		tried()
	}
}

// wants reports whether a group's feed should run.
func (fs *Feeds) wants(group string) bool {
	_, listed := fs.router.state().Group(group)
	return listed && fs.router.ctx.Err() == nil && fs.needed()
}

// keeps is like wants, but also forgets a feed that is not wanted. Start then waits for a new feed, instead of
// relying on one that is ending.
func (fs *Feeds) keeps(group string, f *feed) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.feeds[group] != f {
		return false
	}
	if fs.wants(group) {
		return true
	}
	delete(fs.feeds, group)
	fs.started = fs.started && fs.needed()
	return false
}

// run follows a feed until it fails or is not wanted. It calls onLive once the feed is confirmed.
func (fs *Feeds) run(group string, f *feed, link *tunnel.Link, onLive func()) {
	began := time.Now()
	r, err := fs.openRelay(group, f, link)
	if err != nil {
		return
	}
	go r.read()
	placed := began
	for live, open := false, true; open; began = time.Now() {
		round := fs.beginRound(f)
		var confirmed bool
		if confirmed, open = r.sync(); confirmed {
			fs.extend(r, began)
		}
		live = open && (live || confirmed)
		if fs.setLive(group, f, live); live {
			onLive()
		}
		close(round)
		if !confirmed || !fs.isMisplaced(group, r.link) {
			placed = time.Now()
		}
		switch {
		case !open:
		case fs.Kind == Messages && time.Since(placed) > moveAfter:
			r, open = fs.handOver(group, f, r)
		default:
			r, open = fs.awaitRound(group, f, r)
		}
		open = open && fs.keeps(group, f) && (fs.Kind == Messages || !fs.isMisplaced(group, r.link))
	}
	r.conn.Hangup()
	fs.setLive(group, f, false)
	r.release()
	close(fs.beginRound(f))
}

// extend keeps a feed open after a confirmation that started at began.
func (fs *Feeds) extend(r *relay, began time.Time) {
	deadline := began.Add(fs.Timeout)
	if fs.Kind == Messages { // see guard
		deadline = time.Time{}
		r.renew()
	}
	_ = r.conn.SetDeadline(deadline)
}

// awaitRound waits until the next confirmation is due, and returns the relay for it. open is false if the feed ends first.
func (fs *Feeds) awaitRound(group string, f *feed, r *relay) (_ *relay, open bool) {
	select {
	case <-f.kick:
	case <-time.After(syncInterval):
	case <-r.stops:
		return fs.handOver(group, f, r)
	case <-r.replies:
		return r, false
	}
	return r, true
}

// isMisplaced reports whether a feed must move to the node that now serves the group. Only that node knows which
// client made a change. A feed of messages moves too, so that it leaves a node that has become the leader, and
// survives the next failover.
func (fs *Feeds) isMisplaced(group string, link *tunnel.Link) bool {
	chosen, _ := fs.router.link(group)
	return chosen != nil && chosen != link
}

func (fs *Feeds) beginRound(f *feed) chan struct{} {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	round := f.next
	f.next = make(chan struct{})
	return round
}

func (fs *Feeds) setLive(group string, f *feed, live bool) {
	fs.mu.Lock()
	gap := f.live != live && (live && (f.late || fs.Kind == Changes) || !live && fs.wants(group))
	if gap && fs.Kind == Changes { // call Gap under the lock, so that Covers cannot see the new state before the call
		fs.Gap(group)
	}
	f.live, f.late = live, f.late && !live
	fs.mu.Unlock()
	if gap && fs.Kind == Messages {
		fs.Gap(group)
	}
}
