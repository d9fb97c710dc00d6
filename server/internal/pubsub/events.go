package pubsub

import "github.com/raftkv/raftkv/fsm/glob"

// IsSentinelChannel reports whether channel carries Sentinel events. Clients may not publish there,
// or they could redirect other clients to any address.
func IsSentinelChannel[T string | []byte](channel T) bool {
	switch string(channel) {
	case "+switch-master", "+slave", "+sdown", "-sdown", "+sentinel", "+reboot":
		return true
	}
	return false
}

// Announce sends a Sentinel event to the subscribers on the external port if outside is set, and to
// the other subscribers otherwise. A pattern matches only if it requires the channel's leading + or
// -, or if its client is known to use Sentinel. An application subscribed to * therefore sees only
// application messages.
func (t *Table) Announce(channel, message string, outside bool) {
	if t.Clients() == 0 {
		return
	}
	sameNetwork := func(c *Client) bool { return c.Outside == outside }
	usesSentinel := func(c *Client) bool { return sameNetwork(c) && (c.OnlyEvents || c.AllEvents.Load()) }
	name, text, unsigned := []byte(channel), []byte(message), []byte("x"+channel[1:])
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sendLocked(t.topics[Channel][channel].filter(sameNetwork), 0, "message", name, text)
	for _, tp := range t.patterns {
		if !glob.Match(tp.name, name) {
			continue
		}
		wants := sameNetwork
		if glob.Match(tp.name, unsigned) {
			wants = usesSentinel
		}
		t.sendLocked(tp.filter(wants), 0, "pmessage", []byte(tp.name), name, text)
	}
}

// filter returns a copy of o with the clients that satisfy keep. o may be nil.
func (o *topic) filter(keep func(*Client) bool) *topic {
	if o == nil {
		return nil
	}
	some := &topic{kind: o.kind, name: o.name}
	for _, c := range o.clients {
		if keep(c) {
			some.clients = append(some.clients, c)
		}
	}
	return some
}

// withoutSentinelClients returns o without the clients that receive only Sentinel events. o may be
// nil.
func (o *topic) withoutSentinelClients() *topic {
	if o == nil || o.onlyEvents == 0 {
		return o
	}
	return o.filter(func(c *Client) bool { return !c.OnlyEvents })
}
