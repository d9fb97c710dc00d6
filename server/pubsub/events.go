package pubsub

import "github.com/raftkv/raftkv/fsm/glob"

// isEvent reports whether channel carries Sentinel events. Clients may not publish there, or they
// could redirect other clients to any address.
func isEvent(channel []byte) bool {
	switch string(channel) {
	case "+switch-master", "+slave", "+sdown", "-sdown", "+sentinel", "+reboot":
		return true
	}
	return false
}

// Announce sends a Sentinel event to the internal or the external subscribers. A pattern matches
// only if it spells out the channel's leading sign or its client is known to use Sentinel, so an
// application subscribed to * sees only application messages.
func (t *Table) Announce(channel, message string, outside bool) {
	if t.Clients() == 0 {
		return
	}
	sameNetwork := func(c *Client) bool { return c.Outside == outside }
	usesSentinel := func(c *Client) bool { return sameNetwork(c) && (c.OnlyEvents || c.AllEvents.Load()) }
	name, text, unsigned := []byte(channel), []byte(message), []byte("x"+channel[1:])
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sendLocked(t.topics[Channel][channel].only(sameNetwork), 0, "message", name, text)
	for _, tp := range t.patterns {
		if !glob.Match(tp.name, name) {
			continue
		}
		wants := sameNetwork
		if glob.Match(tp.name, unsigned) {
			wants = usesSentinel
		}
		t.sendLocked(tp.only(wants), 0, "pmessage", []byte(tp.name), name, text)
	}
}

// only returns a copy of o with the clients that satisfy keep. o may be nil.
func (o *topic) only(keep func(*Client) bool) *topic {
	if o == nil {
		return nil
	}
	some := &topic{name: o.name}
	for _, c := range o.clients {
		if keep(c) {
			some.clients = append(some.clients, c)
		}
	}
	return some
}

// ordinary returns o without its OnlyEvents clients. o may be nil.
func (o *topic) ordinary() *topic {
	if o == nil || o.onlyEvents == 0 {
		return o
	}
	return o.only(func(c *Client) bool { return !c.OnlyEvents })
}
