// Package tracking is what Redis calls server-assisted client-side caching: it remembers
// which clients have read which keys, and tells them when one changes, so that they can
// answer from their own memory until then. It knows no commands and no keyspace: reads are
// announced to it, and changes come as the Machine's events. DESIGN.md of package server
// tells in which order a client learns of them.
package tracking

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm"
)

// Conn is a client's connection. Any goroutine may use it.
type Conn interface {
	ID() int64
	// Push sends a whole message, and never waits.
	Push(message []byte)
	// PushProto is the RESP version of messages, 2 or 3.
	PushProto() int
	// Subscribed says whether the client takes messages in RESP2, too.
	Subscribed() bool
}

// Options are what a Table needs of the server.
type Options struct {
	// Listen has a function told of all changes; see fsm.Machine.
	Listen func(tell func([]fsm.Event)) (stop func())
	// Find returns the connection with that id.
	Find func(id int64) (Conn, bool)
	// Barrier returns once everything acknowledged before the call is applied here.
	Barrier func(ctx context.Context) error
	// MaxKeys is how many keys may be remembered; 0: any number.
	MaxKeys func() int64
}

// Mode is what CLIENT TRACKING ON asks for.
type Mode struct {
	Broadcast bool     // tell of all keys that begin with one of the prefixes, read or not
	Prefixes  []string // ordered
	OptIn     bool     // remember only the reads that CLIENT CACHING YES announces
	OptOut    bool     // remember all but those that CLIENT CACHING NO announces
	NoLoop    bool     // do not tell of the client's own changes
	Redirect  int64    // the connection that is told; 0: the client's own
}

// Client is one client that tracks, or has. Only its connection's goroutine may call the
// methods of Table that take it.
type Client struct {
	conn Conn
	id   int64
	// scripted says that a script of the client has read a key since Settle.
	scripted atomic.Bool

	// The rest is guarded by the Table's mu. The connection's goroutine, which alone turns
	// tracking on and off, may read on and mode without it.

	on     bool
	mode   Mode
	broken bool // the connection that is to be told is gone

	busy    bool     // between Begin and Settle
	reading [][]byte // the keys that are being read then
	again   [][]byte // messages that must follow the replies
	repeats int      // their bytes
}

// Mode returns what the client asked for; on is false where it does not track.
func (c *Client) Mode() (m Mode, on bool) {
	if c == nil {
		return Mode{}, false
	}
	return c.mode, c.on
}

// Table is who tracks what on this node. It costs nothing while nobody does.
type Table struct {
	Options
	inbox inbox

	order sync.Mutex // held while events are handled; taken before mu
	notes []note     // guarded by order: memory for the next ones
	bytes []byte     // guarded by order: and for their keys

	mu       sync.Mutex
	clients  map[int64]*Client    // guarded by mu: those that track
	keys     map[string][]*Client // guarded by mu: who has read each key, ordered by id
	items    int                  // guarded by mu: the clients in keys, all told
	prefixes prefixes             // guarded by mu
	cached   bool                 // guarded by mu: something was read since all clients were last told to forget everything
	outgoing []delivery           // guarded by mu: what is to be sent once mu is free
	end      func()               // guarded by mu: ends what runs while somebody tracks
}

// delivery is a message on its way.
type delivery struct {
	to      Conn
	message []byte
}

// New returns a Table that nobody uses yet.
func New(o Options) *Table {
	t := &Table{Options: o, clients: make(map[int64]*Client)}
	t.inbox.wake = make(chan struct{}, 1)
	return t
}

// Enable is CLIENT TRACKING ON, for a client that may track already, in a mode that fits the
// one that it has; c is nil the first time.
func (t *Table) Enable(c *Client, conn Conn, mode Mode) *Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c == nil {
		c = &Client{conn: conn, id: conn.ID()}
	}
	if len(t.clients) == 0 {
		t.begin()
	}
	if mode.Broadcast {
		if len(mode.Prefixes) == 0 {
			mode.Prefixes = []string{""}
		}
		for _, p := range mode.Prefixes {
			t.subscribe(c, p)
		}
		t.cached = true // other connections may read for this one
		mode.Prefixes = append(mode.Prefixes, c.mode.Prefixes...)
		slices.Sort(mode.Prefixes)
		mode.Prefixes = slices.Compact(mode.Prefixes)
	}
	c.on, c.mode, c.broken = true, mode, false
	t.clients[c.id] = c
	return c
}

// Disable is CLIENT TRACKING OFF. The keys that the client has read are forgotten one by one,
// when they change.
func (t *Table) Disable(c *Client) {
	if _, on := c.Mode(); !on {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range c.mode.Prefixes {
		t.unsubscribe(c, p)
	}
	c.on, c.mode, c.broken = false, Mode{}, false
	c.busy, c.reading, c.again, c.repeats = false, nil, nil, 0
	delete(t.clients, c.id)
	if len(t.clients) == 0 {
		t.end()
		t.keys, t.items, t.cached = nil, 0, false
	}
}

// Leave says that a client is gone.
func (t *Table) Leave(c *Client) {
	if c == nil {
		return
	}
	t.Disable(c)
	t.mu.Lock()
	defer t.mu.Unlock()
	c.conn = nil // keys may remember the client for long
}

// begin starts what runs while somebody tracks. Callers hold mu.
func (t *Table) begin() {
	ctx, cancel := context.WithCancel(context.Background())
	stop := t.Listen(t.inbox.tell)
	t.keys = make(map[string][]*Client)
	t.end = func() {
		cancel()
		stop()
	}
	go t.deliver(ctx)
	go t.keepInTouch(ctx)
}

// Info is what others are told of a client.
type Info struct {
	Mode
	Broken bool // the connection that is to be told is gone
}

// Info returns what CLIENT LIST tells of a connection; on is false where it does not track.
func (t *Table) Info(id int64) (i Info, on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.clients[id]
	if c == nil {
		return Info{}, false
	}
	return Info{c.mode, c.broken}, true
}

// Stats is what INFO tells.
type Stats struct{ Clients, Keys, Items, Prefixes int }

// Stats returns how many clients track, and how much is remembered for them.
func (t *Table) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Stats{len(t.clients), len(t.keys), t.items, t.prefixes.Len()}
}

// Overlap returns the first of the new prefixes that begins like another one, an existing one
// if old is true.
func Overlap(existing, added []string) (p, other string, old, found bool) {
	alike := func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
	for i, p := range added {
		for _, other := range existing {
			if alike(p, other) {
				return p, other, true, true
			}
		}
		for _, other := range added[i+1:] {
			if alike(p, other) {
				return p, other, false, true
			}
		}
	}
	return "", "", false, false
}
