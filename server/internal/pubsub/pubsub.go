// Package pubsub tracks the subscriptions of this node's clients and delivers messages to them. It
// knows nothing about commands or other nodes.
package pubsub

import (
	"hash/fnv"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
)

// Kind is the type of a subscription.
type Kind = api.SubscriptionKind

// The subscription kinds. Shard channels are a separate namespace that PUBLISH does not reach.
const (
	Channel  = api.ChannelSubscription
	Pattern  = api.PatternSubscription
	Shard    = api.ShardSubscription
	numKinds = Shard + 1
)

// Estimates of the memory of a subscription and of a distinct channel or pattern, besides the name.
const subscriptionOverhead, topicOverhead = 64, 160

// Conn is the output side of a client connection. It must be safe for concurrent use.
type Conn interface {
	// Push queues a complete message without blocking. It must not retain message.
	Push(message []byte)
	// FollowReply holds further messages until the running command, if any, has replied.
	FollowReply()
}

// An Owner is the authority under which a subscription was made. It must be safe for concurrent use.
type Owner interface {
	// AllowsSubscription reports whether the subscription may still receive messages. It is called with the table
	// locked.
	AllowsSubscription(name string, pattern bool) bool
}

// A subscription is one client's interest in one topic.
type subscription struct {
	index int // of the client in topic.clients
	owner Owner
}

// Client holds one connection's subscriptions.
type Client struct {
	conn Conn
	id   int64
	// Proto is the RESP version for messages: 2 or 3.
	Proto atomic.Int32
	// Outside marks a client on an external port, and OnlyEvents a client that receives only
	// Sentinel events. Both must be set before the first subscription.
	Outside, OnlyEvents bool
	// AllEvents lets any of the client's patterns match Sentinel events; see Announce.
	AllEvents atomic.Bool
	// AllGroups marks a client that gets the notifications and shard messages of every group.
	AllGroups atomic.Bool
	counts    [numKinds]atomic.Int32
	bytes     atomic.Int64
	changed   atomic.Bool // see TakeChanged

	names [numKinds]map[string]subscription // guarded by Table.mu
}

// Init sets the client's ID and connection. It must be called first.
func (c *Client) Init(id int64, conn Conn) { c.id, c.conn = id, conn }

// Count returns the number of subscriptions of kind k. It is safe for concurrent use.
func (c *Client) Count(k Kind) int { return int(c.counts[k].Load()) }

// Bytes estimates the memory of c's subscriptions. It is safe for concurrent use.
func (c *Client) Bytes() int { return int(c.bytes.Load()) }

// Subscribed reports whether the client has any subscription. It is safe for concurrent use.
func (c *Client) Subscribed() bool {
	return c.counts[Channel].Load()|c.counts[Pattern].Load()|c.counts[Shard].Load() != 0
}

// topic is a channel or pattern and its subscribers.
type topic struct {
	kind       Kind
	name       string
	clients    []*Client
	index      int // index in Table.patterns, for patterns
	onlyEvents int // number of OnlyEvents clients
}

// Table holds a node's subscriptions. The zero value is ready to use, and it is safe for concurrent
// use.
type Table struct {
	// Unenforced, if set, reports whether an Owner may have lost permissions since its subscriptions were last
	// checked. Each delivery then asks the Owner. It must be set before the first subscription.
	Unenforced func() bool

	clients   atomic.Int64 // number of subscribed clients
	reachable atomic.Int64 // number of subscriptions that a published message can match

	mu       sync.Mutex
	topics   [numKinds]map[string]*topic // guarded by mu
	patterns []*topic                    // guarded by mu; scanned for each message
	buf      []byte                      // guarded by mu; encoding buffer
	watchers []api.SubscriptionWatcher   // guarded by mu; replaced rather than modified
	digest   Digest                      // guarded by mu; of patterns
	bytes    int64                       // guarded by mu; the estimated memory of topics
}

// Clients returns the number of subscribed clients. It is lock-free, so callers can cheaply skip
// building a message.
func (t *Table) Clients() int { return int(t.clients.Load()) }

// Growth returns the memory of all distinct channels and patterns, and what subscribing to names would add to it.
func (t *Table) Growth(k Kind, names [][]byte) (bytes, added int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range names {
		if t.topics[k][string(name)] == nil {
			added += int64(topicOverhead + len(name))
		}
	}
	return t.bytes, added
}

// Subscribe subscribes c to name. It is a no-op if c is already subscribed, so the first owner stays.
func (t *Table) Subscribe(c *Client, k Kind, name []byte, owner Owner) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, has := c.names[k][string(name)]; has {
		return
	}
	tp := t.topics[k][string(name)]
	if tp == nil {
		tp = t.addLocked(k, string(name))
	}
	if c.names[k] == nil {
		c.names[k] = make(map[string]subscription)
	}
	if !c.Subscribed() {
		t.clients.Add(1)
	}
	c.names[k][tp.name] = subscription{len(tp.clients), owner}
	tp.clients = append(tp.clients, c)
	if c.OnlyEvents {
		tp.onlyEvents++
	}
	c.counts[k].Add(1)
	c.bytes.Add(int64(subscriptionOverhead + len(name)))
	t.reportLocked(c, k, tp, 1)
}

func (t *Table) addLocked(k Kind, name string) *topic {
	tp := &topic{kind: k, name: name}
	if t.topics[k] == nil {
		t.topics[k] = make(map[string]*topic)
	}
	t.topics[k][name] = tp
	t.bytes += int64(topicOverhead + len(name))
	if k == Pattern {
		tp.index = len(t.patterns)
		t.patterns = append(t.patterns, tp)
		t.digest.toggle(name)
	}
	return tp
}

// Unsubscribe removes a subscription. No message for it is pushed after Unsubscribe returns.
func (t *Table) Unsubscribe(c *Client, k Kind, name []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeLocked(c, k, string(name))
}

func (t *Table) removeLocked(c *Client, k Kind, name string) {
	removed, has := c.names[k][name]
	if !has {
		return
	}
	tp := t.topics[k][name]
	last := len(tp.clients) - 1
	moved := tp.clients[last]
	tp.clients[removed.index] = moved
	moved.names[k][name] = subscription{removed.index, moved.names[k][name].owner}
	tp.clients[last] = nil
	tp.clients = tp.clients[:last]
	if c.OnlyEvents {
		tp.onlyEvents--
	}
	t.reportLocked(c, k, tp, -1)
	if last == 0 {
		delete(t.topics[k], name)
		t.bytes -= int64(topicOverhead + len(name))
		if k == Pattern {
			end := len(t.patterns) - 1
			t.patterns[tp.index] = t.patterns[end]
			t.patterns[tp.index].index = tp.index
			t.patterns[end] = nil
			t.patterns = t.patterns[:end]
			t.digest.toggle(name)
		}
	}
	delete(c.names[k], name)
	if len(c.names[k]) == 0 {
		c.names[k] = nil
	}
	c.counts[k].Add(-1)
	c.bytes.Add(-int64(subscriptionOverhead + len(name)))
	if !c.Subscribed() {
		t.clients.Add(-1)
	}
}

// Leave removes all of c's subscriptions.
func (t *Table) Leave(c *Client) {
	if !c.Subscribed() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaveLocked(c)
}

func (t *Table) leaveLocked(c *Client) {
	for k := range numKinds {
		for name := range c.names[k] {
			t.removeLocked(c, k, name)
		}
	}
}

// Names returns c's subscriptions of kind k, sorted.
func (t *Table) Names(c *Client, k Kind) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(c.names[k]))
}

// EachSubscription calls visit, with the table locked, for each of c's subscriptions.
func (t *Table) EachSubscription(c *Client, visit func(k Kind, name string, owner Owner)) {
	if !c.Subscribed() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for k := range numKinds {
		for name, s := range c.names[k] {
			visit(k, name, s.owner)
		}
	}
}

// Active returns the names that have subscribers, sorted.
func (t *Table) Active(k Kind) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.topics[k]))
}

// Hashes returns the FNV-1a hashes of the names that have subscribers, in no order.
func (t *Table) Hashes(k Kind) []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	hashes := make([]uint64, 0, len(t.topics[k]))
	for name := range t.topics[k] {
		h := fnv.New64a()
		h.Write([]byte(name))
		hashes = append(hashes, h.Sum64())
	}
	return hashes
}

// A Digest identifies a set of patterns among those of one process. The zero Digest is that of the empty set.
type Digest [2]uint64

var digestSeeds = [len(Digest{})]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

// toggle adds a pattern to the set, or removes it.
func (d *Digest) toggle(pattern string) {
	for i, seed := range digestSeeds {
		d[i] ^= maphash.String(seed, pattern)
	}
}

// Patterns returns the number and the Digest of the patterns that have subscribers, and optionally their names.
func (t *Table) Patterns(withNames bool) (count int, digest Digest, names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if withNames {
		names = slices.Collect(maps.Keys(t.topics[Pattern]))
	}
	return len(t.patterns), t.digest, names
}

// Size returns the number of names of kind k that have subscribers.
func (t *Table) Size(k Kind) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.topics[k])
}

// Subscribers returns the number of clients subscribed to name.
func (t *Table) Subscribers(k Kind, name []byte) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if tp := t.topics[k][string(name)]; tp != nil {
		return len(tp.clients)
	}
	return 0
}
