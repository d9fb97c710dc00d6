// Package pubsub knows which clients of this node listen to which channels and patterns, and
// hands each message to them. It knows no commands and no other nodes.
package pubsub

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// Kind is what a subscription names.
type Kind uint8

// The kinds. Shard channels are names of their own: PUBLISH does not reach them.
const (
	Channel Kind = iota
	Pattern
	Shard
	kinds
)

// Conn is what goes to a client. Any goroutine may use it.
type Conn interface {
	// Push sends a whole message, and never waits. It does not keep the message's memory.
	Push(message []byte)
	// FollowReply has the messages from now on follow the reply to the command that the
	// connection is running, if it is running one.
	FollowReply()
}

// Client is what one connection listens to. At first it listens to nothing.
type Client struct {
	conn Conn
	id   int64
	// Proto is the RESP version of its messages, 2 or 3.
	Proto atomic.Int32
	// Outside says that it is told the addresses for another network, and OnlyEvents that it
	// gets Sentinel's events and nothing else. Set them before it subscribes.
	Outside, OnlyEvents bool
	// AllEvents says that each of its patterns may match Sentinel's events, see Announce.
	AllEvents atomic.Bool
	counts    [kinds]atomic.Int32
	// names is guarded by the Table's mu. It has the client's place among those who listen
	// to the same name.
	names [kinds]map[string]int
}

// Init sets the connection's number, and what goes to the client. Call it first.
func (c *Client) Init(id int64, conn Conn) { c.id, c.conn = id, conn }

// Count returns how many names of a kind the client listens to. Any goroutine may ask.
func (c *Client) Count(k Kind) int { return int(c.counts[k].Load()) }

// Listens says whether the client listens to anything. Any goroutine may ask.
func (c *Client) Listens() bool {
	return c.counts[Channel].Load()|c.counts[Pattern].Load()|c.counts[Shard].Load() != 0
}

// topic is a name and who listens to it.
type topic struct {
	name       string
	clients    []*Client
	place      int // of a pattern: where it stands in Table.patterns
	onlyEvents int // how many of the clients are OnlyEvents
}

// Table is who listens to what on this node. The zero value is ready for use, from any
// goroutine.
type Table struct {
	clients atomic.Int64 // those that listen

	mu       sync.Mutex
	topics   [kinds]map[string]*topic // guarded by mu
	patterns []*topic                 // guarded by mu: those of the kind Pattern, which each message is compared with
	memory   []byte                   // guarded by mu: for encoding the next message
}

// Clients returns how many clients listen. It costs nothing, so a caller may first ask
// whether a message is worth making.
func (t *Table) Clients() int { return int(t.clients.Load()) }

// Subscribe has a client listen to a name. It changes nothing if the client does already.
func (t *Table) Subscribe(c *Client, k Kind, name []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, has := c.names[k][string(name)]; has {
		return
	}
	one := t.topics[k][string(name)]
	if one == nil {
		one = t.addLocked(k, string(name))
	}
	if c.names[k] == nil {
		c.names[k] = make(map[string]int)
	}
	if !c.Listens() {
		t.clients.Add(1)
	}
	c.names[k][one.name] = len(one.clients)
	one.clients = append(one.clients, c)
	if c.OnlyEvents {
		one.onlyEvents++
	}
	c.counts[k].Add(1)
}

func (t *Table) addLocked(k Kind, name string) *topic {
	one := &topic{name: name}
	if t.topics[k] == nil {
		t.topics[k] = make(map[string]*topic)
	}
	t.topics[k][name] = one
	if k == Pattern {
		one.place = len(t.patterns)
		t.patterns = append(t.patterns, one)
	}
	return one
}

// Unsubscribe ends that. Afterwards the client gets no further message for the name.
func (t *Table) Unsubscribe(c *Client, k Kind, name []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeLocked(c, k, string(name))
}

func (t *Table) removeLocked(c *Client, k Kind, name string) {
	place, has := c.names[k][name]
	if !has {
		return
	}
	one := t.topics[k][name]
	last := len(one.clients) - 1
	one.clients[place] = one.clients[last]
	one.clients[place].names[k][name] = place
	one.clients[last] = nil
	one.clients = one.clients[:last]
	if c.OnlyEvents {
		one.onlyEvents--
	}
	if last == 0 {
		delete(t.topics[k], name)
		if k == Pattern {
			end := len(t.patterns) - 1
			t.patterns[one.place] = t.patterns[end]
			t.patterns[one.place].place = one.place
			t.patterns[end] = nil
			t.patterns = t.patterns[:end]
		}
	}
	delete(c.names[k], name)
	if len(c.names[k]) == 0 {
		c.names[k] = nil
	}
	c.counts[k].Add(-1)
	if !c.Listens() {
		t.clients.Add(-1)
	}
}

// Leave ends all that a client listens to.
func (t *Table) Leave(c *Client) {
	if !c.Listens() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for k := range kinds {
		for name := range c.names[k] {
			t.removeLocked(c, k, name)
		}
	}
}

// Names returns what a client listens to, ordered.
func (t *Table) Names(c *Client, k Kind) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(c.names[k]))
}

// Active returns the names that somebody listens to, ordered.
func (t *Table) Active(k Kind) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.topics[k]))
}

// Size returns to how many names of a kind somebody listens.
func (t *Table) Size(k Kind) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.topics[k])
}

// Listeners returns how many clients listen to a name.
func (t *Table) Listeners(k Kind, name []byte) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if one := t.topics[k][string(name)]; one != nil {
		return len(one.clients)
	}
	return 0
}
