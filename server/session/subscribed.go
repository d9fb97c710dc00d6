package session

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/pubsub"
	"github.com/raftkv/raftkv/server/users"
)

// Subscribed says whether the client has subscribed to anything, so that it takes messages in
// RESP2 as well. Any goroutine may ask.
func (s *Session) Subscribed() bool { return s.listener.Listens() }

// Subscriptions returns to how many names of a kind the client has subscribed. Any goroutine
// may ask.
func (s *Session) Subscriptions(k pubsub.Kind) int { return s.listener.Count(k) }

// Subscribe has the client get the messages for a name. They follow the replies of the pipeline
// that runs.
func (s *Session) Subscribe(k pubsub.Kind, name []byte) {
	if !s.Subscribed() {
		s.out.beginReplies()
	}
	s.out.FollowReply()
	s.PubSub.Subscribe(&s.listener, k, name)
	if !s.Users.InForce(s.table) && !s.MayListen(s.Users.Table()) { // it has changed since the permission was checked
		s.closing = true
	}
}

// Listen comes after Subscribe. When the client gets its reply, it misses nothing that is
// published later. Within EXEC nothing may wait, so there it may.
func (s *Session) Listen() {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	if s.executing {
		cancel()
	}
	s.Replicator.Listen(ctx)
}

// Unsubscribe ends that.
func (s *Session) Unsubscribe(k pubsub.Kind, name []byte) { s.PubSub.Unsubscribe(&s.listener, k, name) }

// SubscribedTo returns the names of a kind that the client has subscribed to, ordered.
func (s *Session) SubscribedTo(k pubsub.Kind) []string { return s.PubSub.Names(&s.listener, k) }

// TakeMessages writes the messages that have come so far, so that they stand before what is
// written next. Within EXEC they wait: its array has one reply for each command.
func (s *Session) TakeMessages(w *resp.Writer) {
	if !s.executing {
		s.out.takeMessages(w)
	}
}

// HearNext has the messages that have come so far follow the reply to the current command, or
// take its place if the client wants no replies. Within EXEC they wait.
func (s *Session) HearNext() { s.hears = s.Subscribed() && !s.executing }

// hearFirst has the client told of all changes to keys that were made before its commands,
// as in Redis, before it gets their replies.
func (s *Session) hearFirst() {
	s.Notify.Send()
	s.out.takeMessages(s.out.w)
}

// flushBeforeWait writes all replies so far, and the messages about the commands before the one
// that is about to wait. If those came later, they and all after them would be held back until
// that one has its reply.
func (s *Session) flushBeforeWait() error {
	if s.Subscribed() {
		s.hearFirst()
	}
	return s.out.flush()
}

// Speak has the reply to the current command sent even after CLIENT REPLY OFF: as in Redis, the
// answer to SUBSCRIBE is a message.
func (s *Session) Speak() { s.loud = !s.executing }

// Deliver hands published messages to this node's clients, and sets Receivers. Nothing is
// written before all of them are there, so that those for one client share a write.
func (sh *Shared) Deliver(ms []api.Message) {
	if len(ms) > 1 {
		sh.courier.hold()
		defer sh.courier.release()
	}
	for i := range ms {
		m := &ms[i]
		if m.Shard {
			m.Receivers = sh.PubSub.DeliverShard(m.Channel, m.Payload, m.Client)
		} else {
			m.Receivers = sh.PubSub.Deliver(m.Channel, m.Payload, m.Client)
		}
	}
}

// Together calls deliver. The messages that it hands to one client share a write.
func (sh *Shared) Together(deliver func()) {
	sh.courier.hold()
	defer sh.courier.release()
	deliver()
}

// MayListen says whether t allows the client's user all that the client has subscribed to. Any
// goroutine may ask.
func (s *Session) MayListen(t *users.Table) bool {
	if !s.Subscribed() {
		return true
	}
	a := t.Get(s.Account().Name)
	if a == nil || a.All() {
		return true // clients of a deleted user are cut anyway
	}
	for _, k := range []pubsub.Kind{pubsub.Channel, pubsub.Pattern, pubsub.Shard} {
		for _, name := range s.SubscribedTo(k) {
			if !a.Hears(name, k == pubsub.Pattern) {
				return false
			}
		}
	}
	return true
}

// whileSubscribed says whether a client may run the command that has subscribed in RESP2. Its
// connection has messages only, and the replies to these commands look like messages.
func whileSubscribed(decl *spec.Command) bool {
	switch decl.Name {
	case "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "PING", "QUIT", "RESET":
		return decl.Container == ""
	}
	return false
}
