// Package tracking implements Redis's server-assisted client-side caching. It records which clients
// have read which keys, and sends invalidation messages when the keys change. It knows nothing
// about commands or the keyspace: sessions report reads, and changes arrive as Machine events.
// server/DESIGN.md describes how invalidations are ordered with replies.
package tracking

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/permission"
)

// Conn is a client connection. It must be safe for concurrent use.
type Conn interface {
	ID() int64
	// Push queues a complete message without blocking.
	Push(message []byte)
	// AwaitPushes waits until the queued messages are written, unless the client is slow to read.
	AwaitPushes()
	// PushProto returns the RESP version for messages: 2 or 3.
	PushProto() int
	// Subscribed reports whether the client is in pub/sub mode and so accepts messages in RESP2.
	Subscribed() bool
	// Permissions returns the current permissions of the client's user, or nil if the user is unrestricted.
	Permissions() *permission.Permissions
}

// Options holds the dependencies of a Table.
type Options struct {
	// Listen registers a callback for all changes; see fsm.Machine.
	Listen func(notify func([]fsm.Event)) (stop func())
	// Find returns the connection with the given client ID.
	Find func(id int64) (Conn, bool)
	// Barrier waits until this node has applied all previously acknowledged writes.
	Barrier func(ctx context.Context) error
	// MaxKeys returns the limit on tracked keys; 0 means unlimited.
	MaxKeys func() int64
	// FreeMemory, if set, returns the size at which the tracked keys must stop growing. It must not block.
	FreeMemory func() (bytes int64, known bool)
	// Timeout replaces StaleTimeout, unless it is 0.
	Timeout time.Duration
}

// Mode holds the options of CLIENT TRACKING ON.
type Mode struct {
	Broadcast bool     // invalidate every key matching Prefixes, read or not
	Prefixes  []string // sorted
	OptIn     bool     // track only reads after CLIENT CACHING YES
	OptOut    bool     // track all reads except after CLIENT CACHING NO
	NoLoop    bool     // skip the client's own changes
	Redirect  int64    // ID of the client that gets the invalidations; 0 for this client
	Relay     Relay    // leads to that client if it is on another node; otherwise nil
}

// Bytes estimates the memory of the prefixes.
func (m *Mode) Bytes() (n int) {
	const prefixOverhead = 400
	for _, p := range m.Prefixes {
		n += prefixOverhead + len(p)
	}
	return n
}

// Client is a connection's tracking state. Unless noted, Table methods that take a Client must be
// called from that connection's goroutine.
type Client struct {
	conn Conn
	id   int64
	// scriptHasRead records that a script has read a key since the last End.
	scriptHasRead atomic.Bool

	// The remaining fields are guarded by Table.mu. The connection's goroutine is the only writer
	// of on and mode, and may read them without the lock.

	on             bool
	mode           Mode
	redirectBroken bool // the redirect target has disconnected
	// permissions are those under which a broadcast client has filled its cache.
	permissions *permission.Permissions

	batch batch // reset by End
}

// Mode returns the client's options and whether tracking is on. c may be nil.
func (c *Client) Mode() (m Mode, on bool) {
	if c == nil {
		return Mode{}, false
	}
	return c.mode, c.on
}

// Table holds a node's tracking state. It costs nothing while no client is tracking.
type Table struct {
	Options
	inbox   inbox
	running atomic.Bool // a client has tracking on

	syncMu sync.Mutex // serializes Sync; acquired before drainMu

	drainMu     sync.Mutex // serializes event handling, up to the pushes; acquired before mu
	spareEvents []event    // guarded by drainMu; recycled inbox buffer
	spareKeys   []byte     // guarded by drainMu; recycled inbox buffer

	mu       sync.Mutex
	clients  map[int64]*Client    // guarded by mu; clients with tracking on
	keys     map[string][]*Client // guarded by mu; each key's readers, sorted by ID
	items    int                  // guarded by mu; total number of readers in keys
	keyBytes int                  // guarded by mu; total length of the key names
	settled  int64                // guarded by mu; what memory() returned after the last evict
	prefixes prefixes             // guarded by mu
	cached   bool                 // guarded by mu; a key was read since the last flush
	outgoing []delivery           // guarded by mu; pushed by unlock
	unsynced map[Conn]struct{}    // guarded by mu; recipients of messages since the last Sync
	flushers []*Client            // guarded by mu; see notifyFlushers
	stop     func()               // guarded by mu; stops what start began
}

// delivery is a message waiting to be pushed.
type delivery struct {
	to      interface{ Push(message []byte) }
	message []byte
}

// New returns an empty Table.
func New(o Options) *Table {
	o.Timeout = cmp.Or(o.Timeout, StaleTimeout)
	t := &Table{Options: o, clients: make(map[int64]*Client)}
	t.inbox.wake = make(chan struct{}, 1)
	return t
}

// Enable implements CLIENT TRACKING ON. c is nil the first time. If tracking is already on, mode
// must be compatible with the current mode.
func (t *Table) Enable(c *Client, conn Conn, mode Mode) *Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c == nil {
		c = &Client{conn: conn, id: conn.ID()}
	}
	if len(t.clients) == 0 {
		t.start()
	}
	if mode.Broadcast {
		if !c.on {
			c.permissions = conn.Permissions()
		}
		if len(mode.Prefixes) == 0 {
			mode.Prefixes = []string{""}
		}
		for _, p := range mode.Prefixes {
			t.subscribe(c, p)
		}
		t.cached = true // the client may cache values read on other connections
		mode.Prefixes = append(mode.Prefixes, c.mode.Prefixes...)
		slices.Sort(mode.Prefixes)
		mode.Prefixes = slices.Compact(mode.Prefixes)
	}
	c.on, c.mode, c.redirectBroken = true, mode, false
	t.clients[c.id] = c
	return c
}

// Disable implements CLIENT TRACKING OFF. The client is removed from its keys lazily, as they
// change.
func (t *Table) Disable(c *Client) {
	if _, on := c.Mode(); !on {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range c.mode.Prefixes {
		t.unsubscribe(c, p)
	}
	c.on, c.mode, c.redirectBroken = false, Mode{}, false
	t.endBatch(c)
	delete(t.clients, c.id)
	if len(t.clients) == 0 {
		t.stop()
		t.keys, t.items, t.keyBytes, t.settled, t.cached, t.unsynced = nil, 0, 0, 0, false, nil
	}
}

// Leave removes a disconnected client.
func (t *Table) Leave(c *Client) {
	if c == nil {
		return
	}
	t.Disable(c)
	t.mu.Lock()
	defer t.mu.Unlock()
	c.conn = nil // t.keys may reference c for a long time
}

// start subscribes to changes and starts the background goroutines. The caller holds mu.
func (t *Table) start() {
	ctx, cancel := context.WithCancel(context.Background())
	stop := t.Listen(t.inbox.add)
	t.keys = make(map[string][]*Client)
	t.running.Store(true)
	t.stop = func() {
		t.running.Store(false)
		cancel()
		stop()
	}
	go t.deliver(ctx)
	go t.watchStaleness(ctx)
}

// Active reports whether any client has tracking on.
func (t *Table) Active() bool { return t.running.Load() }

// Info is a snapshot of a client's tracking state.
type Info struct {
	Mode
	Broken bool // the redirect target has disconnected
}

// Info returns the tracking state of a connection, and whether tracking is on.
func (t *Table) Info(id int64) (i Info, on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.clients[id]
	if c == nil {
		return Info{}, false
	}
	return Info{c.mode, c.redirectBroken}, true
}

// Stats holds the tracking counters for INFO.
type Stats struct{ Clients, Keys, Items, Prefixes int }

// Stats returns the current counters.
func (t *Table) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Stats{len(t.clients), len(t.keys), t.items, t.prefixes.Len()}
}

// Overlap finds the first prefix p in added that overlaps another prefix, meaning that one starts
// with the other. inExisting reports whether that other prefix is in existing rather than in added.
func Overlap(existing, added []string) (p, other string, inExisting, found bool) {
	overlaps := func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
	for i, p := range added {
		for _, other := range existing {
			if overlaps(p, other) {
				return p, other, true, true
			}
		}
		for _, other := range added[i+1:] {
			if overlaps(p, other) {
				return p, other, false, true
			}
		}
	}
	return "", "", false, false
}
