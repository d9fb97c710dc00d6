// Package clients keeps the registry of connected clients and the attributes that CLIENT LIST and
// INFO report about them.
package clients

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
)

// A Client holds the attributes of a session that other goroutines may read. It is safe for
// concurrent use after Init.
type Client struct {
	NoEvict      atomic.Bool
	NoTouch      atomic.Bool
	CapaRedirect atomic.Bool                  // the client has sent CLIENT CAPA redirect
	Monitoring   atomic.Bool                  // the client has sent MONITOR
	Replicating  atomic.Bool                  // the client is following this node with SYNC or PSYNC
	LastActive   atomic.Int64                 // Unix milliseconds of the last command
	LastCommand  atomic.Pointer[spec.Command] // nil before the first command
	DB           atomic.Int32
	Queued       atomic.Int32 // commands queued by MULTI; -1 outside a transaction
	WatchedKeys  atomic.Int32

	id        int64
	addr      string
	localAddr string
	created   time.Time

	mu      sync.Mutex // guards the fields below
	name    string
	libName string
	libVer  string
}

// Init initializes c. A session without a connection has ID 0 and a nil nc.
func (c *Client) Init(id int64, nc net.Conn, now time.Time) {
	c.id, c.created = id, now
	if nc != nil {
		c.addr, c.localAddr = nc.RemoteAddr().String(), nc.LocalAddr().String()
	}
	c.LastActive.Store(now.UnixMilli())
	c.Queued.Store(-1)
}

// SetOrigin names the client on whose behalf a session without a connection runs. It must be called
// before c is shared.
func (c *Client) SetOrigin(addr, name string) { c.addr, c.name = addr, name }

// ID returns the client ID, or 0 for a session without a connection.
func (c *Client) ID() int64 { return c.id }

// Age returns the time since the client connected.
func (c *Client) Age(now time.Time) time.Duration { return now.Sub(c.created) }

// Idle returns the time since the client's last command.
func (c *Client) Idle(now time.Time) time.Duration {
	return time.Duration(max(0, now.UnixMilli()-c.LastActive.Load())) * time.Millisecond
}

// Addr returns the client's address.
func (c *Client) Addr() string { return c.addr }

// LocalAddr returns the address that the client connected to.
func (c *Client) LocalAddr() string { return c.localAddr }

// IsReplica reports whether the client is following this node with SYNC or PSYNC.
func (c *Client) IsReplica() bool { return c.Replicating.Load() }

// Name returns the name set by CLIENT SETNAME.
func (c *Client) Name() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.name
}

// SetName implements CLIENT SETNAME.
func (c *Client) SetName(name string) { c.set(&c.name, name) }

// Library returns the library name and version set by CLIENT SETINFO.
func (c *Client) Library() (name, version string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.libName, c.libVer
}

// SetLibrary implements CLIENT SETINFO LIB-NAME.
func (c *Client) SetLibrary(name string) { c.set(&c.libName, name) }

// SetLibraryVersion implements CLIENT SETINFO LIB-VER.
func (c *Client) SetLibraryVersion(version string) { c.set(&c.libVer, version) }

// NameBytes returns the total length of the name, the library and its version.
func (c *Client) NameBytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.name) + len(c.libName) + len(c.libVer)
}

func (c *Client) set(field *string, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*field = value
}
