package session

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/pubsub"
	"github.com/raftkv/raftkv/server/tracking"
	"github.com/raftkv/raftkv/server/users"
)

// Client has what CLIENT LIST and INFO say about a session. Any goroutine may use it.
type Client struct {
	NoEvict atomic.Bool
	NoTouch atomic.Bool

	id      int64 // 0 without a connection
	addr    string
	local   string
	created time.Time

	active     atomic.Int64                 // Unix milliseconds of the last command
	last       atomic.Pointer[spec.Command] // the last command; FullName names it
	db         atomic.Int32
	proto      atomic.Int32
	multi      atomic.Int32            // commands queued, -1 outside MULTI
	multiMem   atomic.Int64            // and their bytes
	watching   atomic.Int32            // keys watched
	blocked    atomic.Bool             // by Block
	wait       atomic.Pointer[blocked] // for a blocking command; nil: it does not wait
	readonly   atomic.Bool
	monitoring atomic.Bool // MONITOR
	replica    atomic.Bool // by Replicate
	account    atomic.Pointer[users.Account]
	spared     atomic.Bool // its own command deletes its user: it gets its reply

	mu      sync.Mutex
	name    string // guarded by mu
	libName string // guarded by mu
	libVer  string // guarded by mu
}

func (c *Client) init(now time.Time) {
	c.created = now
	c.active.Store(now.UnixMilli())
	c.multi.Store(-1)
	c.proto.Store(2)
}

// ID is the connection's number, 0 for a session without a connection.
func (c *Client) ID() int64 { return c.id }

// Age is how long ago the client connected.
func (c *Client) Age(now time.Time) time.Duration { return now.Sub(c.created) }

// Addr is the client's address, and Local the one that it has connected to.
func (c *Client) Addr() string { return c.addr }

// Local is the address that the client has connected to.
func (c *Client) Local() string { return c.local }

// Account is the client's user.
func (c *Client) Account() *users.Account { return c.account.Load() }

// Blocked says whether the client waits for a command that may take long.
func (c *Client) Blocked() bool { return c.blocked.Load() && !c.IsReplica() || c.wait.Load() != nil }

// Spared says whether the client may stay until it has its reply, although its user is gone.
func (c *Client) Spared() bool { return c.spared.Load() }

// Name is what the client calls itself.
func (c *Client) Name() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.name
}

// SetName is CLIENT SETNAME.
func (c *Client) SetName(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.name = name
}

// SetLibrary names the client's library.
func (c *Client) SetLibrary(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.libName = name
}

// SetLibraryVersion names the version of the client's library.
func (c *Client) SetLibraryVersion(version string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.libVer = version
}

// flags are Redis's letters.
func (c *Client) flags(t tracking.Info, tracks, subscribed bool) string {
	var b strings.Builder
	for _, f := range []struct {
		on     bool
		letter byte
	}{
		{c.monitoring.Load(), 'O'}, {c.IsReplica(), 'S'}, {subscribed, 'P'}, {c.multi.Load() >= 0, 'x'}, {c.Blocked(), 'b'},
		{tracks, 't'}, {t.Broken, 'R'}, {t.Broadcast, 'B'}, {c.readonly.Load(), 'r'}, {c.NoEvict.Load(), 'e'}, {c.NoTouch.Load(), 'T'},
	} {
		if f.on {
			b.WriteByte(f.letter)
		}
	}
	if b.Len() == 0 {
		return "N"
	}
	return b.String()
}

// Buffers says how much of the server's memory a client uses, in bytes.
type Buffers struct {
	Query     int // input that has arrived and is still in use
	QueryFree int // the rest of that buffer
	Multi     int // commands queued in a transaction
	Replies   int // replies that the client has not taken yet
	Messages  int // and messages
}

// Total is the sum of all of them.
func (b Buffers) Total() int { return b.Query + b.QueryFree + b.Multi + b.Replies + b.Messages }

// Buffers returns the sizes of the client's buffers. Any goroutine may call it.
func (s *Session) Buffers() (b Buffers) {
	if s.in != nil {
		b.Query, b.QueryFree = s.in.reader.Held()
	}
	b.Multi = int(s.multiMem.Load())
	b.Replies, b.Messages = s.out.waiting()
	return b
}

// Describe returns the session's line in CLIENT LIST. Any goroutine may call it. As in
// Redis, obl counts replies and omem other output that waits for the client; here omem
// counts only messages. rbs and rbp are left out, because a buffer for replies exists
// only while it is needed.
func (s *Session) Describe() string {
	c := &s.Client
	now := s.Now()
	cmd := "NULL"
	if decl := c.last.Load(); decl != nil {
		cmd = decl.FullName()
	}
	c.mu.Lock()
	name, libName, libVer := c.name, c.libName, c.libVer
	c.mu.Unlock()
	b := s.Buffers()
	pushes := 0
	if b.Messages > 0 {
		pushes = 1
	}
	t, tracks := s.Tracking.Info(c.id)
	redirect := int64(-1)
	if tracks {
		redirect = t.Redirect
	}
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=%d name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d multi=%d watch=%d"+
		" qbuf=%d qbuf-free=%d argv-mem=0 multi-mem=%d obl=%d oll=%d omem=%d tot-mem=%d"+
		" events=r cmd=%s user=%s redir=%d resp=%d lib-name=%s lib-ver=%s\n",
		c.id, c.addr, c.local, descriptor(s.conn), name, int64(now.Sub(c.created)/time.Second),
		max(0, now.UnixMilli()-c.active.Load())/1000, c.flags(t, tracks, s.Subscribed()), c.db.Load(),
		s.Subscriptions(pubsub.Channel), s.Subscriptions(pubsub.Pattern), s.Subscriptions(pubsub.Shard), c.multi.Load(), c.watching.Load(),
		b.Query, b.QueryFree, b.Multi, b.Replies, pushes, b.Messages, b.Total(),
		cmd, c.account.Load().Name, redirect, c.proto.Load(), libName, libVer)
}

// TCP is the socket of a client's connection, with TLS or without.
func TCP(conn net.Conn) (*net.TCPConn, bool) {
	if c, ok := conn.(interface{ TCP() *net.TCPConn }); ok {
		return c.TCP(), true
	}
	tcp, ok := conn.(*net.TCPConn)
	return tcp, ok
}

// descriptor is the connection's number in the operating system, -1 for none.
func descriptor(conn net.Conn) int {
	fd := -1
	if tcp, ok := TCP(conn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(func(n uintptr) { fd = int(n) })
		}
	}
	return fd
}
