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
	length int   // length of the key
	all    bool  // invalidates all keys
	read   bool  // the key was read, not changed
	client int64 // the client that caused it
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
		in.addLocked(event{all: e.Kind == fsm.Flushed || e.Kind == fsm.Replaced, client: e.Client}, e.Key)
	}
	in.mu.Unlock()
	in.signal()
}

func (in *inbox) addLocked(n event, key []byte) {
	if len(in.keys) > maxQueuedBytes || len(in.events) > maxQueuedBytes/32 {
		in.events, in.keys, key, n.all = nil, nil, nil, true
	}
	if n.all && len(in.events) > 0 && in.events[len(in.events)-1].all { // FLUSHALL reports each database separately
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
			t.drain()
		case <-ctx.Done():
			return
		}
	}
}

// drain sends the invalidations for all queued events.
func (t *Table) drain() {
	t.drainMu.Lock()
	defer t.drainMu.Unlock()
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
			t.invalidateAll(n.client)
			continue
		}
		key := keys[:n.length]
		keys = keys[n.length:]
		if n.read {
			t.scriptRead(t.clients[n.client], key)
			continue
		}
		if _, tracked := t.keys[string(key)]; tracked {
			t.invalidate(string(key), n.client)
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

// invalidate notifies the clients that have read key, and stops tracking it for them. by is the ID
// of the client that changed the key. If that client uses NOLOOP, the key stays tracked for it,
// because it may have reread the key in the same pipeline. The caller holds mu.
func (t *Table) invalidate(key string, by int64) {
	list := t.keys[key]
	p := &payload{keys: []string{key}}
	var stay []*Client
	for _, c := range list {
		switch {
		case !c.on || c.mode.Broadcast:
		case c.mode.NoLoop && c.id == by:
			stay = append(stay, c)
		default:
			if c.mode.Redirect != 0 && c.mustResend(p) { // keep tracking: the pending reply may already contain the new value
				stay = append(stay, c)
			}
			t.send(c, p, c.id == by)
		}
	}
	t.items -= len(list) - len(stay)
	if stay == nil {
		delete(t.keys, key)
	} else {
		t.keys[key] = stay
	}
}

// invalidateAll flushes the caches of all clients. The caller holds mu.
func (t *Table) invalidateAll(by int64) {
	p := &payload{all: true}
	for _, c := range t.clients {
		t.send(c, p, c.id == by)
	}
	clear(t.keys)
	t.prefixes.clearPending()
	t.items, t.cached = 0, false
}

// FlushAll invalidates the caches of all clients, in order with the Machine's events. It never blocks,
// and may be called with the Machine's lock held.
func (t *Table) FlushAll() {
	if t.running.Load() {
		t.inbox.add([]fsm.Event{{Kind: fsm.Replaced}})
	}
}

// Flush invalidates the client's entire cache.
func (t *Table) Flush(c *Client) {
	t.mu.Lock()
	defer t.unlock()
	t.send(c, &payload{all: true}, false)
}

// send queues p for c or its redirect target. As in Redis, an invalidation for the client's own
// change follows the reply. The caller holds mu.
func (t *Table) send(c *Client, p *payload, own bool) {
	if c.mode.Relay != nil {
		t.outgoing = append(t.outgoing, delivery{c.mode.Relay, p.push()})
		return
	}
	to := c.conn
	if r := c.mode.Redirect; r != 0 && r != c.id {
		other, ok := t.Find(r)
		if !ok {
			t.breakRedirect(c)
			return
		}
		to = other
	}
	form := (*payload).push
	if to.PushProto() <= 2 {
		if c.mode.Redirect == 0 || !to.Subscribed() {
			return
		}
		form = (*payload).publication
	}
	message := form(p)
	own = own && c.busy && to == c.conn
	if own || to == c.conn && c.mustResend(p) {
		c.resend = append(c.resend, message)
		if c.resendBytes += len(message); c.resendBytes > maxResendBytes {
			c.resend = [][]byte{form(&payload{all: true})}
			c.resendBytes = len(c.resend[0])
		}
	}
	if !own {
		t.outgoing = append(t.outgoing, delivery{to, message})
	}
}

// payload is an invalidation of some keys or of all keys.
type payload struct {
	keys []string
	all  bool

	asPush, asPublication []byte // encoded lazily
}

// Channel is the pub/sub channel that carries invalidations to RESP2 clients.
const Channel = "__redis__:invalidate"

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
