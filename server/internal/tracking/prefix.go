package tracking

import (
	"maps"
	"slices"
	"strings"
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

func (t *Table) broadcastKeys(p *prefix) {
	all := &payload{keys: slices.Sorted(maps.Keys(p.keys))}
	own := make(map[int64]int) // number of changed keys per client
	for _, by := range p.keys {
		own[by]++
	}
	for c := range p.clients {
		switch n := own[c.id]; {
		case n == len(all.keys) && !c.mode.NoLoop && c.repliesTo(c.id):
			c.sendAfter(lastPosition, all) // Redis also broadcasts at the end of a pipeline
		case n == 0 || !c.mode.NoLoop:
			t.send(c, all)
		case n < len(all.keys):
			others := slices.DeleteFunc(slices.Clone(all.keys), func(key string) bool { return p.keys[key] == c.id })
			t.send(c, &payload{keys: others})
		}
	}
}
