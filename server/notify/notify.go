// Package notify sends keyspace notifications: it makes messages of what the Machine tells, and
// hands them to this node's subscribers. It knows no commands.
package notify

import (
	"slices"
	"strconv"
	"sync"

	"github.com/raftkv/raftkv/fsm"
)

// Sender makes and sends the messages. What the Machine tells must not wait for anybody, so it is
// only noted. A goroutine that exists only while there is something sends it.
type Sender struct {
	// Listened says whether anybody has subscribed to anything.
	Listened func() bool
	// Deliver hands a message to the subscribers of a channel. by is the client whose command
	// caused it, or 0.
	Deliver func(channel, message []byte, by int64) (receivers int)
	// Together calls deliver, and has the messages that it delivers to one client share a write.
	Together func(deliver func())
	// Lost is called when notifications are dropped, because too many wait.
	Lost func(n int)

	mu      sync.Mutex
	waiting batch // guarded by mu
	sending bool  // guarded by mu: the goroutine exists
	lost    int   // guarded by mu

	order sync.Mutex // held while messages are sent; taken before mu
	spare batch      // guarded by order: memory for the next ones
	text  []byte     // guarded by order: memory for a channel's name
	word  []byte     // guarded by order: memory for an event
}

// batch is notifications with what they refer to.
type batch struct {
	list []note
	keys []byte // those of the list, one behind the other
}

// note is one notification. Its key is the next length bytes.
type note struct {
	classes fsm.Class // whether it is sent by key, by event, or both
	event   string
	db      int
	length  int
	client  int64
}

// mostWaiting is how many bytes may wait to be sent. There are only so many if notifications
// come faster than a core can hand them out.
const mostWaiting = 64 << 20

// mostTogether is how many notifications are delivered before any is written. Published messages
// wait for as long.
const mostTogether = 256

// keptBytes is how much memory is kept for the next notifications.
const keptBytes = 256 << 10

const noteBytes = 48

func (b *batch) size() int { return len(b.keys) + noteBytes*len(b.list) }

// Tell notes notifications. It never waits. classes says by which channels they go.
func (s *Sender) Tell(classes fsm.Class, told []fsm.Notification) {
	if !s.Listened() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range told {
		n := &told[i]
		if s.waiting.size() > mostWaiting {
			s.lost += len(told) - i
			break
		}
		s.waiting.list = append(s.waiting.list, note{classes, n.Event, n.DB, len(n.Key), n.Client})
		s.waiting.keys = append(s.waiting.keys, n.Key...)
	}
	if !s.sending {
		s.sending = true
		go s.run()
	}
}

func (s *Sender) run() {
	for s.Send() {
	}
}

// Send sends what has been noted. Whoever calls it before answering a subscriber has the
// messages about earlier changes come before that answer. more is false if nothing waits.
func (s *Sender) Send() (more bool) {
	s.order.Lock()
	defer s.order.Unlock()
	s.mu.Lock()
	b, lost := s.waiting, s.lost
	s.waiting, s.lost = batch{s.spare.list[:0], s.spare.keys[:0]}, 0
	s.sending = s.sending && len(b.list) > 0
	s.mu.Unlock()
	key := b.keys
	for burst := range slices.Chunk(b.list, mostTogether) {
		s.Together(func() {
			for i := range burst {
				n := &burst[i]
				s.send(n, key[:n.length])
				key = key[n.length:]
			}
		})
	}
	if s.spare = b; b.size() > keptBytes {
		s.spare = batch{}
	}
	if lost > 0 {
		s.Lost(lost)
	}
	return len(b.list) > 0
}

// send sends one notification. As in Redis, the message by key comes first.
func (s *Sender) send(n *note, key []byte) {
	s.word = append(s.word[:0], n.event...)
	if n.classes&fsm.ByKey != 0 {
		s.text = append(s.channel("__keyspace@", n.db), key...)
		s.Deliver(s.text, s.word, n.client)
	}
	if n.classes&fsm.ByEvent != 0 {
		s.text = append(s.channel("__keyevent@", n.db), s.word...)
		s.Deliver(s.text, key, n.client)
	}
}

// channel returns the beginning of a channel's name, in the memory for it.
func (s *Sender) channel(kind string, db int) []byte {
	return append(strconv.AppendInt(append(s.text[:0], kind...), int64(db), 10), "__:"...)
}
