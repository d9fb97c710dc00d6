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

	mu    sync.Mutex
	notes []note // guarded by mu
	keys  []byte // guarded by mu; the events' keys, concatenated
}

// event is a key change or a script read.
type note struct {
	length int   // length of the key
	all    bool  // invalidates all keys
	read   bool  // the key was read, not changed
	client int64 // the client that caused it
}

// maxQueuedBytes limits the inbox. On overflow, all client caches are flushed.
const mostWaiting = 64 << 20

// maxSpareBytes limits the size of recycled inbox buffers.
const keptBytes = 256 << 10

// add queues events. It is called with the Machine's lock held.
func (in *inbox) tell(events []fsm.Event) {
	in.mu.Lock()
	for i := range events {
		e := &events[i]
		in.addLocked(note{all: e.Kind == fsm.Flushed || e.Kind == fsm.Replaced, client: e.Client}, e.Key)
	}
	in.mu.Unlock()
	in.ring()
}

func (in *inbox) addLocked(n note, key []byte) {
	if len(in.keys) > mostWaiting || len(in.notes) > mostWaiting/32 {
		in.notes, in.keys, key, n.all = nil, nil, nil, true
	}
	if n.all && len(in.notes) > 0 && in.notes[len(in.notes)-1].all { // FLUSHALL reports each database separately
		return
	}
	n.length = len(key)
	in.notes = append(in.notes, n)
	in.keys = append(in.keys, key...)
}

func (in *inbox) ring() {
	select {
	case in.wake <- struct{}{}:
	default:
	}
}

// take returns the queued events and reuses the given buffers for the next events.
func (in *inbox) take(notes []note, keys []byte) ([]note, []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	gotNotes, gotKeys := in.notes, in.keys
	in.notes, in.keys = notes[:0], keys[:0]
	return gotNotes, gotKeys
}

// deliver drains the inbox until ctx is done.
func (t *Table) deliver(ctx context.Context) {
	for {
		select {
		case <-t.inbox.wake:
			t.handle()
		case <-ctx.Done():
			return
		}
	}
}

// drain sends the invalidations for all queued events.
func (t *Table) handle() {
	t.order.Lock()
	defer t.order.Unlock()
	notes, keys := t.inbox.take(t.notes, t.bytes)
	t.notes, t.bytes = notes, keys
	if cap(keys) > keptBytes || cap(notes) > keptBytes/32 {
		t.notes, t.bytes = nil, nil
	}
	if len(notes) == 0 {
		return
	}
	t.mu.Lock()
	defer t.unlock()
	for _, n := range notes {
		if n.all {
			t.forgetAll(n.client)
			continue
		}
		key := keys[:n.length]
		keys = keys[n.length:]
		if n.read {
			t.scriptRead(t.clients[n.client], key)
			continue
		}
		if _, tracked := t.keys[string(key)]; tracked {
			t.changed(string(key), n.client)
		}
		t.gather(key, n.client)
	}
	t.makeRoom()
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

// invalidate notifies the readers of key and stops tracking it for them. by is the client that
// changed the key. With NOLOOP that client stays tracked, because it may have reread the key in the
// same pipeline. The caller holds mu.
func (t *Table) changed(key string, by int64) {
	list := t.keys[key]
	p := &payload{keys: []string{key}}
	var stay []*Client
	for _, c := range list {
		switch {
		case !c.on || c.mode.Broadcast:
		case c.mode.NoLoop && c.id == by:
			stay = append(stay, c)
		default:
			if c.mode.Redirect != 0 && c.concerns(p) { // the reply may carry the new value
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
func (t *Table) forgetAll(by int64) {
	p := &payload{all: true}
	for _, c := range t.clients {
		t.send(c, p, c.id == by)
	}
	clear(t.keys)
	t.prefixes.forget()
	t.items, t.cached = 0, false
}

// Flush invalidates the client's entire cache.
func (t *Table) Renew(c *Client) {
	t.mu.Lock()
	defer t.unlock()
	t.send(c, &payload{all: true}, false)
}

// send queues p for c or its redirect target. As in Redis, an invalidation for the client's own
// change follows the reply. The caller holds mu.
func (t *Table) send(c *Client, p *payload, own bool) {
	to := c.conn
	if r := c.mode.Redirect; r != 0 && r != c.id {
		other, ok := t.Find(r)
		if !ok {
			c.broken = true
			if c.conn.PushProto() > 2 {
				t.outgoing = append(t.outgoing, delivery{c.conn, redirectBroken(r)})
			}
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
	if own || to == c.conn && c.concerns(p) {
		c.again = append(c.again, message)
		if c.repeats += len(message); c.repeats > mostRepeated {
			c.again = [][]byte{form(&payload{all: true})}
			c.repeats = len(c.again[0])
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
		w.Push(2)
		w.BulkString("invalidate")
		p.asPush = p.write(w)
	}
	return p.asPush
}

func (p *payload) publication() []byte {
	if p.asPublication == nil {
		w := resp.NewWriter(2, nil)
		w.Array(3)
		w.BulkString("message")
		w.BulkString(Channel)
		p.asPublication = p.write(w)
	}
	return p.asPublication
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
