package tracking

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/permission"
)

// prefix is a broadcast-mode key prefix and its subscribers.
type prefix struct {
	name    string
	clients map[*Client]struct{}
	// keys maps each key changed since the last broadcast to the ID of the client that changed it.
	// The ID is 0 if no local client, or more than one, changed the key.
	keys map[string]int64
}

// prefixes indexes the subscribed prefixes.
type prefixes struct {
	byName map[string]*prefix
	// lengths counts the prefixes of each length. A changed key costs one lookup per distinct
	// length.
	lengths map[int]int
	changed []*prefix // prefixes with pending keys
}

// Len returns the number of subscribed prefixes.
func (ps *prefixes) Len() int { return len(ps.byName) }

// clearPending discards the keys awaiting broadcast.
func (ps *prefixes) clearPending() {
	for _, p := range ps.changed {
		clear(p.keys)
	}
	clear(ps.changed)
	ps.changed = ps.changed[:0]
}

// subscribe adds c to a prefix. The caller holds mu.
func (t *Table) subscribe(c *Client, name string) {
	ps := &t.prefixes
	if ps.byName == nil {
		ps.byName, ps.lengths = make(map[string]*prefix), make(map[int]int)
	}
	p := ps.byName[name]
	if p == nil {
		p = &prefix{name: name, clients: make(map[*Client]struct{}), keys: make(map[string]int64)}
		ps.byName[name] = p
		ps.lengths[len(name)]++
	}
	p.clients[c] = struct{}{}
}

// unsubscribe removes c from a prefix. The caller holds mu.
func (t *Table) unsubscribe(c *Client, name string) {
	ps := &t.prefixes
	p := ps.byName[name]
	if delete(p.clients, c); len(p.clients) > 0 {
		return
	}
	delete(ps.byName, name)
	if ps.lengths[len(name)]--; ps.lengths[len(name)] == 0 {
		delete(ps.lengths, len(name))
	}
}

// queueBroadcast records a changed key for the next broadcast. The caller holds mu.
func (t *Table) queueBroadcast(key []byte, by int64) {
	for n := range t.prefixes.lengths {
		if n > len(key) {
			continue
		}
		p := t.prefixes.byName[string(key[:n])]
		if p == nil {
			continue
		}
		if len(p.keys) == 0 {
			t.prefixes.changed = append(t.prefixes.changed, p)
		}
		one := by
		if last, again := p.keys[string(key)]; again && last != by {
			one = 0
		}
		p.keys[string(key)] = one
	}
}

// broadcast sends the pending keys, in one message per prefix. The caller holds mu.
func (t *Table) broadcast() {
	changed := t.prefixes.changed
	slices.SortFunc(changed, func(a, b *prefix) int { return strings.Compare(a.name, b.name) })
	for _, p := range changed {
		t.broadcastKeys(p)
	}
	t.prefixes.clearPending()
}

// broadcastKeys sends each subscriber of p the changed keys that its user may read. The caller holds mu.
func (t *Table) broadcastKeys(p *prefix) {
	keys := slices.Sorted(maps.Keys(p.keys))
	byUser := make(map[*permission.Permissions]readable)
	for c := range p.clients {
		permissions := c.conn.Permissions()
		r, ok := byUser[permissions]
		if !ok {
			r = p.readableBy(permissions, keys)
			byUser[permissions] = r
		}
		switch n := r.own[c.id]; {
		case len(r.keys) < len(keys) && permissions != c.permissions:
			// The permissions have changed, and now hide some of the keys. The client may have cached such a key under
			// its old permissions, so flush its whole cache.
			c.permissions = permissions
			t.send(c, &payload{all: true})
		case len(r.keys) == 0:
		case n == len(r.keys) && !c.mode.NoLoop && c.repliesTo(c.id):
			c.sendAfter(lastPosition, r.payload) // Redis also broadcasts at the end of a pipeline
		case n == 0 || !c.mode.NoLoop:
			t.send(c, r.payload)
		case n < len(r.keys):
			others := slices.DeleteFunc(slices.Clone(r.keys), func(key string) bool { return p.keys[key] == c.id })
			t.send(c, &payload{keys: others})
		}
	}
}

// readable holds the changed keys of a prefix that one user may read.
type readable struct {
	*payload
	own map[int64]int // number of those keys that each client changed
}

// readableBy returns the keys that permissions allow reading. keys must be the pending keys of p, sorted.
func (p *prefix) readableBy(permissions *permission.Permissions, keys []string) readable {
	if permissions != nil {
		keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !permissions.CanRead([]byte(key)) })
	}
	r := readable{&payload{keys: keys}, make(map[int64]int)}
	for _, key := range keys {
		r.own[p.keys[key]]++
	}
	return r
}
