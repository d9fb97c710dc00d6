package router

import (
	"bufio"
	"crypto/rand"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// A relay is a feed's connection to one node. When that node stops, the relay hands the feed over to a successor; see
// DESIGN.md.
type relay struct {
	fits    func(bytes int) bool // see conn.BufferMemory
	link    *tunnel.Link
	conn    *tunnel.Conn
	deliver func(Event)
	filter  filter                    // unused in a feed of changes
	unwatch func()                    // stops reporting subscriptions to filter
	renewed atomic.Pointer[time.Time] // when a feed of messages last showed that it works; nil once it is released

	replies chan bool              // the outcome of each OpSync; closed when read returns
	stops   chan struct{}          // capacity 1; the node is about to stop
	until   atomic.Pointer[string] // the marker at which the successor takes over the shard messages, or nil
	marked  chan struct{}          // closed at that marker

	// Only read uses these while it runs.
	from      string   // the marker before which shard messages are skipped, or ""
	muted     bool     // marked is closed
	inherited bool     // the predecessor has delivered the notifications before the first entryStarts
	at        position // of the last notification
	skipped   position // of the last notification that a predecessor has delivered
	delivered position // of the last notification that this relay or a predecessor has delivered
}

// A position identifies a notification. It is the same on all nodes of a group, unless index is 0.
type position struct {
	index uint64 // of the log entry
	count int    // of the entry's notifications so far
}

func (p position) after(q position) bool {
	return p.index > q.index || p.index == q.index && p.count > q.count
}

// openRelay starts a feed at a node. The caller must run read, or discard the connection. It must also call release.
func (fs *Feeds) openRelay(group string, f *feed, link *tunnel.Link) (*relay, error) {
	c, err := link.Open(tunnel.Origin{Addr: "router"})
	if err != nil {
		return nil, err
	}
	r := &relay{
		fits: fs.router.Buffers.Fits,
		link: link, conn: c, deliver: fs.Deliver, unwatch: func() {},
		replies: make(chan bool, 1), stops: make(chan struct{}, 1), marked: make(chan struct{}),
	}
	_ = c.SetDeadline(time.Now().Add(fs.Timeout))
	if fs.Kind == Changes {
		r.send(OpFeed, []byte(fs.Kind))
		return r, nil
	}
	r.filter.kick, r.filter.needs = f.kick, func(s api.Subscription) (report, await bool) { return fs.Needs(group, s) }
	r.unwatch = fs.Watch(&r.filter)
	r.send(OpFeed, []byte(Filtered), []byte(fs.Kind))
	r.renewed.Store(new(time.Now()))
	fs.guard(group, r)
	return r, nil
}

// guard checks a feed of messages every syncInterval until r is released. It ends the feed if the last confirmation is
// older than Timeout, but only if another node can take over or a new subscriber is waiting. Otherwise the feed stays
// open through a slow log entry or a long election, because ending it would disconnect the subscribers.
func (fs *Feeds) guard(group string, r *relay) {
	time.AfterFunc(syncInterval, func() {
		switch renewed := r.renewed.Load(); {
		case renewed == nil:
		case time.Since(*renewed) > fs.Timeout && (r.filter.isAwaited() || fs.isMisplaced(group, r.link)):
			_ = r.conn.SetDeadline(time.Now())
			fallthrough // keep checking, because a concurrent confirmation may clear the deadline
		default:
			fs.guard(group, r)
		}
	})
}

// renew restarts the timeout that guard enforces on a feed of messages.
func (r *relay) renew() {
	if last := r.renewed.Load(); last != nil {
		r.renewed.CompareAndSwap(last, new(time.Now()))
	}
}

// sync reports the changed subscriptions and waits for a confirmation. open is false if the connection has ended.
func (r *relay) sync() (confirmed, open bool) {
	for {
		for _, chunk := range r.filter.take() {
			r.send(OpFilter, chunk)
		}
		r.send(OpSync)
		confirmed, open = <-r.replies
		if first := r.filter.confirm(); !first || !open {
			return confirmed, open
		}
	}
}

// release stops reporting subscriptions, and wakes the new subscribers that wait in filter.Sync.
func (r *relay) release() {
	r.renewed.Store(nil)
	r.unwatch()
	r.filter.take()
	r.filter.confirm()
}

func (r *relay) send(name string, args ...[]byte) {
	w := resp.NewWriter(2, nil)
	writeOp(w, name, args...)
	_, _ = r.conn.Write(w.Bytes()) // reading fails too
}

// handOver moves a feed to another node, without losing or repeating an event. It returns old if there is no other
// node. open is false if the feed has ended. No OpSync may be outstanding.
func (fs *Feeds) handOver(group string, f *feed, old *relay) (_ *relay, open bool) {
	next := fs.openSuccessor(group, f, old.link)
	if next == nil {
		old.send(OpStay)
		return old, true
	}
	old.renew()
	marker := interest.MarkerPrefix + rand.Text()
	old.until.Store(&marker)
	next.send(OpSync, []byte(marker))
	if !old.finish() {
		next.conn.Discard()
		next.release()
		return old, false
	}
	old.release()
	next.succeed(old, marker)
	go next.read()
	return next, <-next.replies
}

// openSuccessor returns a relay at another node than that of link, or nil.
func (fs *Feeds) openSuccessor(group string, f *feed, link *tunnel.Link) *relay {
	fs.router.replaces(fs.router.ctx, group, link)
	other, _ := fs.router.link(group)
	if other == nil || other == link {
		return nil
	}
	next, _ := fs.openRelay(group, f, other)
	return next
}

// finish delivers the events that the successor may lack, and ends r. It reports whether all of them have arrived.
func (r *relay) finish() (complete bool) {
	select {
	case <-r.marked: // so the successor is following, and has all entries after the next barrier
	case <-r.replies:
		return false
	}
	r.send(OpSync)
	complete = <-r.replies
	r.conn.Hangup()
	for range r.replies {
	}
	return complete
}

// succeed makes r skip the events that a finished relay has delivered.
func (r *relay) succeed(old *relay, marker string) {
	r.from, r.inherited, r.skipped, r.delivered = marker, true, old.delivered, old.delivered
}

// read delivers the events until the connection ends, and then closes it.
func (r *relay) read() {
	const maxKeptBytes, renewAfter, eventCopies = 64 << 10, 256 << 10, 3
	defer close(r.replies)
	defer r.conn.Close()
	in := bufio.NewReaderSize(r.conn, 16<<10)
	events := inbox{reserve: func(n int) bool { return n <= workmem.Ordinary || r.fits(eventCopies*n) }}
	for unrenewed := 0; ; events.reset(maxKeptBytes) {
		buf, err := events.read(in) // an event that does not fit ends the feed, which reports a gap
		if err != nil || string(buf) == Goodbye {
			return
		}
		if buf[0] != '>' {
			r.from, r.inherited = "", false // the marker precedes the first reply, unless a failure has lost it
			r.replies <- buf[0] == '+'
			continue
		}
		v, err := resp.ParseInPlace(buf)
		if err != nil || len(v.Elems) != 3 {
			return
		}
		e := Event{Kind: EventKind(v.Elems[0].Int), Name: v.Elems[1].Str, Payload: v.Elems[2].Str}
		if e.Kind == KeyChanged {
			e.Client, _ = strconv.ParseInt(string(e.Payload), 10, 64)
		}
		if r.accepts(e) {
			r.deliver(e)
		}
		// A confirmation may be queued behind many events, so receiving them also shows that the feed works.
		if unrenewed += len(buf); unrenewed > renewAfter {
			unrenewed = 0
			r.renew()
		}
	}
}

// accepts advances r past e, and reports whether r must deliver it.
func (r *relay) accepts(e Event) bool {
	switch e.Kind {
	case nodeStops:
		signal(r.stops)
	case acceptsFilter:
		r.filter.accepted.Store(true)
	case entryStarts:
		index, _ := strconv.ParseUint(string(e.Name), 10, 64)
		count, _ := strconv.Atoi(string(e.Payload))
		r.at, r.inherited = position{index, count}, false
	case Notification:
		if r.at.index == 0 {
			return !r.inherited
		}
		if r.at.count++; r.at.after(r.skipped) {
			r.delivered = r.at
			return true
		}
	case ShardMessage:
		return r.acceptsMessage(e.Name)
	default:
		return true
	}
	return false
}

func (r *relay) acceptsMessage(channel []byte) bool {
	switch until := r.until.Load(); {
	case r.muted:
	case r.from != "":
		if r.from == string(channel) {
			r.from = ""
		}
	case until != nil && *until == string(channel):
		r.muted = true
		close(r.marked)
	default:
		return true
	}
	return false
}
