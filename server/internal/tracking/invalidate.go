package tracking

import (
	"context"
	"sync"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
)

// inbox queues the Machine's events, so that the Machine never blocks on a client.
type inbox struct {
	wake chan struct{} // signaled when the queue is non-empty

	mu     sync.Mutex
	events []event // guarded by mu
	keys   []byte  // guarded by mu; the events' keys, concatenated
}

// event records that a key was changed, or was read by a script.
type event struct {
	length int  // length of the key
	all    bool // invalidates all keys
	read   bool // the key was read, not changed
	cause
}

// cause identifies the command behind an event. It is zero if no client of this node caused the event.
type cause struct {
	position uint16 // in the client's batch; 0 if unknown
	client   int64
}

// maxQueuedBytes limits the inbox. On overflow, all client caches are flushed.
const maxQueuedBytes = 64 << 20

// maxSpareBytes limits the size of recycled inbox buffers.
const maxSpareBytes = 256 << 10

// add queues events. It is called with the Machine's lock held.
func (in *inbox) add(events []fsm.Event) {
	in.mu.Lock()
	for i := range events {
		e := &events[i]
		in.addLocked(event{all: e.Kind == fsm.Flushed || e.Kind == fsm.Replaced, cause: cause{e.Position, e.Client}}, e.Key)
	}
	in.mu.Unlock()
	in.signal()
}

func (in *inbox) addLocked(n event, key []byte) {
	if len(in.keys) > maxQueuedBytes || len(in.events) > maxQueuedBytes/32 {
		in.events, in.keys, key, n = nil, nil, nil, event{all: true}
	}
	if n.all && len(in.events) > 0 && in.events[len(in.events)-1] == n { // FLUSHALL reports each database separately
		return
	}
	n.length = len(key)
	in.events = append(in.events, n)
	in.keys = append(in.keys, key...)
}

func (in *inbox) signal() {
	select {
	case in.wake <- struct{}{}:
	default:
	}
}

// take returns the queued events and reuses the given buffers for the next events.
func (in *inbox) take(events []event, keys []byte) ([]event, []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	gotEvents, gotKeys := in.events, in.keys
	in.events, in.keys = events[:0], keys[:0]
	return gotEvents, gotKeys
}

// deliver drains the inbox until ctx is done.
func (t *Table) deliver(ctx context.Context) {
	for {
		select {
		case <-t.inbox.wake:
			t.Sync()
		case <-ctx.Done():
			return
		}
	}
}

// Sync returns once the invalidations for all changes applied so far are written to their clients'
// sockets. It does not wait for slow clients, for a Relay, or for the messages that a running batch
// sends with its replies. Concurrent calls share the work.
func (t *Table) Sync() {
	t.syncMu.Lock()
	defer t.syncMu.Unlock()
	t.drainMu.Lock()
	t.drainLocked()
	t.mu.Lock()
	recipients := t.unsynced
	t.unsynced = nil
	t.mu.Unlock()
	t.drainMu.Unlock()
	for conn := range recipients {
		conn.AwaitPushes()
	}
}

// drainLocked pushes the invalidations for all queued events. The caller holds drainMu.
func (t *Table) drainLocked() {
	events, keys := t.inbox.take(t.spareEvents, t.spareKeys)
	t.spareEvents, t.spareKeys = events, keys
	if cap(keys) > maxSpareBytes || cap(events) > maxSpareBytes/32 {
		t.spareEvents, t.spareKeys = nil, nil
	}
	if len(events) == 0 {
		return
	}
	t.mu.Lock()
	defer t.unlock()
	for _, n := range events {
		if n.all {
			t.invalidateAll(n.cause)
			continue
		}
		key := keys[:n.length]
		keys = keys[n.length:]
		if n.read {
			t.scriptRead(t.clients[n.client], key)
			continue
		}
		t.notifyFlushers(n.client)
		if _, tracked := t.keys[string(key)]; tracked {
			t.invalidate(string(key), n.cause)
		}
		t.queueBroadcast(key, n.client)
	}
	t.evict()
	t.broadcast()
}

// unlock releases mu and then pushes the messages queued while it was held.
func (t *Table) unlock() {
	out := t.outgoing
	t.outgoing = nil
	t.mu.Unlock()
	for _, d := range out {
		d.to.Push(d.message)
	}
}

// invalidate notifies the clients that have read key, and stops tracking it for them. If the client
// that changed the key uses NOLOOP, the key stays tracked for it, because it may have reread the key
// in the same pipeline. The caller holds mu.
func (t *Table) invalidate(key string, by cause) {
	list := t.keys[key]
	p := &payload{keys: []string{key}}
	var stay []*Client
	for _, c := range list {
		switch {
		case !c.on || c.mode.Broadcast:
		case c.mode.NoLoop && c.id == by.client:
			stay = append(stay, c)
		case c.repliesTo(by.client):
			stay = append(stay, c) // until End
			c.ownChange(p, by.position)
		default:
			if c.mode.Redirect != 0 && c.mustResend(p) { // keep tracking: the pending reply may already contain the new value
				stay = append(stay, c)
			}
			t.send(c, p)
		}
	}
	t.setReaders(key, stay, len(list))
}

// setReaders replaces the readers of key, of which there were before. The caller holds mu.
func (t *Table) setReaders(key string, readers []*Client, before int) {
	t.items += len(readers) - before
	if len(readers) == 0 {
		delete(t.keys, key)
		t.keyBytes -= min(before, 1) * len(key)
	} else {
		t.keys[key] = readers
	}
}

// invalidateAll flushes the caches of all clients. The caller holds mu.
func (t *Table) invalidateAll(by cause) {
	t.broadcast()
	clear(t.keys)
	t.items, t.keyBytes, t.cached = 0, 0, false
	p := &payload{all: true}
	for _, c := range t.clients {
		if c.repliesTo(by.client) {
			t.ownFlush(c, p, by.position)
		} else {
			t.send(c, p)
		}
	}
}

// Invalidate reports a change to a key of another group. by is the ID of the client that made it, or 0. Invalidate
// never blocks.
func (t *Table) Invalidate(key []byte, by int64) {
	if t.running.Load() {
		t.inbox.add([]fsm.Event{{Kind: fsm.Changed, Key: key, Client: by}})
	}
}

// FlushAll invalidates the caches of all clients, in order with the Machine's events. It never blocks,
// and may be called with the Machine's lock held.
func (t *Table) FlushAll() {
	if t.running.Load() {
		t.inbox.add([]fsm.Event{{Kind: fsm.Replaced}})
	}
}

// Flush invalidates the client's entire cache after the replies of its current batch. The caller must
// call End.
func (t *Table) Flush(c *Client) { t.flush(c, &payload{all: true}) }

// FlushKey is like Flush, for one key.
func (t *Table) FlushKey(c *Client, key string) { t.flush(c, &payload{keys: []string{key}}) }

func (t *Table) flush(c *Client, p *payload) {
	t.mu.Lock()
	defer t.unlock()
	if c.isOwnTarget() {
		c.sendAfter(lastPosition, p)
	} else {
		t.send(c, p)
	}
}

// send queues p for c or its redirect target at once, and again after c's replies if p may concern
// one of them. The caller holds mu.
func (t *Table) send(c *Client, p *payload) {
	if c.mode.Relay != nil {
		t.outgoing = append(t.outgoing, delivery{c.mode.Relay, p.push()})
		return
	}
	to := c.conn
	if !c.isOwnTarget() {
		other, ok := t.Find(c.mode.Redirect)
		if !ok {
			t.breakRedirect(c)
			return
		}
		to = other
	} else if c.mustResend(p) {
		c.sendAfter(lastPosition, p)
	}
	if message := p.encode(to, c.mode.Redirect != 0); message != nil {
		t.push(to, message)
	}
}

// push queues a message for unlock to push and for Sync to await. The caller holds mu.
func (t *Table) push(to Conn, message []byte) {
	t.outgoing = append(t.outgoing, delivery{to, message})
	if t.unsynced == nil {
		t.unsynced = make(map[Conn]struct{})
	}
	t.unsynced[to] = struct{}{}
}

// isOwnTarget reports whether c's invalidations go to its own connection.
func (c *Client) isOwnTarget() bool { return c.mode.Redirect == 0 || c.mode.Redirect == c.id }

// payload is an invalidation of some keys or of all keys.
type payload struct {
	keys []string
	all  bool

	asPush, asPublication []byte // encoded lazily
}

// Channel is the pub/sub channel that carries invalidations to RESP2 clients.
const Channel = "__redis__:invalidate"

// encode returns the message for a connection, or nil if the connection cannot receive one. RESP2
// has invalidations only for a subscriber that is a redirect target.
func (p *payload) encode(to Conn, redirected bool) []byte {
	switch {
	case to.PushProto() > 2:
		return p.push()
	case redirected && to.Subscribed():
		return p.publication()
	}
	return nil
}

func (p *payload) push() []byte {
	if p.asPush == nil {
		w := resp.NewWriter(3, nil)
		w.Raw([]byte(pushHeader))
		p.asPush = p.write(w)
	}
	return p.asPush
}

func (p *payload) publication() []byte {
	if p.asPublication == nil {
		p.asPublication = p.write(publicationHeader())
	}
	return p.asPublication
}

// publicationHeader starts a message for a RESP2 subscriber. The keys must follow.
func publicationHeader() *resp.Writer {
	w := resp.NewWriter(2, nil)
	w.Array(3)
	w.BulkString("message")
	w.BulkString(Channel)
	return w
}

func (p *payload) write(w *resp.Writer) []byte {
	if p.all {
		w.Null()
		return w.Bytes()
	}
	w.Array(len(p.keys))
	for _, key := range p.keys {
		w.BulkString(key)
	}
	return w.Bytes()
}

func redirectBroken(id int64) []byte {
	w := resp.NewWriter(3, nil)
	w.Push(2)
	w.BulkString("tracking-redir-broken")
	w.Int(id)
	return w.Bytes()
}
