// Package notify turns the Machine's keyspace events into pub/sub notifications for this node's
// subscribers. It knows nothing about commands.
package notify

import (
	"slices"
	"strconv"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/fsm"
)

// Sender queues notifications and delivers them from a goroutine that runs only while the queue is
// non-empty, so that the Machine never blocks on a subscriber.
type Sender struct {
	// HasSubscribers reports whether any client has a subscription.
	HasSubscribers func() bool
	// Deliver sends a message to a channel's subscribers. by is the ID of the client that caused
	// it, or 0.
	Deliver func(channel, message []byte, by int64) (receivers int)
	// Begin, if set, is called before the notifications of each log entry are delivered, and with 0 before those of reads.
	Begin func(index uint64)
	// Skip, if set, is called with the number of messages that were filtered out of the current entry, before the
	// entry's next message is delivered.
	Skip func(n int)
	// Match appends the subscriptions that match a channel. It is called with the Machine's lock held.
	Match func(topics []interest.Topic, channel []byte) []interest.Topic
	// QueueLimit returns the size limit of the queue, which all subscriptions share. It must not block.
	QueueLimit func() int
	// Coalesce calls deliver and combines the messages for each client into one write.
	Coalesce func(deliver func())
	// Lost is called with the subscriptions whose notifications filled the queue and were dropped, before any
	// later notification is delivered.
	Lost func(gap api.Gap)

	mu      sync.Mutex
	full    []batch // guarded by mu; these precede queue
	queue   batch   // guarded by mu
	sending bool    // guarded by mu; the goroutine is running
	filter  filter  // guarded by mu

	sendMu   sync.Mutex // serializes delivery; acquired before mu
	index    uint64     // guarded by sendMu; the log index of the last notification
	spare    batch      // guarded by sendMu; recycled queue
	composer composer   // guarded by sendMu
}

// batch is a queue of notifications.
type batch struct {
	list  []item
	keys  []byte // the keys and field lists of list, concatenated
	ahead int    // size of the full batches before this one
}

// item is a queued notification. Its key is the next length bytes of batch.keys, and its field list
// follows the key.
type item struct {
	classes fsm.Class // selects the channels
	event   string
	db      int
	length  int
	fields  int // length of the field list
	skipped int // messages of the same entry that were left out before this one
	client  int64
	index   uint64
}

// maxCoalesced limits the notifications per coalesced write, because published messages are held
// back until that write is done.
const maxCoalesced = 256

// maxSpareBytes is the size of the largest queue buffer that is kept for reuse.
const maxSpareBytes = 256 << 10

// maxBatchItems is the length at which a batch is full. Growing one batch to the queue's limit would take
// over twice that memory, and free none of it until the last notification is sent.
const maxBatchItems = 4096

const itemBytes = 72

// size returns the size of the queue up to the end of b.
func (b *batch) size() int { return b.ahead + len(b.keys) + itemBytes*len(b.list) }

func (b *batch) add(classes fsm.Class, n *fsm.Notification) {
	b.list = append(b.list, item{classes: classes, event: n.Event, db: n.DB, length: len(n.Key), client: n.Client, index: n.Index})
	b.keys = append(b.keys, n.Key...)
}

// Enqueue queues notifications for the channels selected by classes. It never blocks. If notifications
// arrive faster than one core can deliver them, it drops those of the subscriptions that fill the queue.
func (s *Sender) Enqueue(classes fsm.Class, events []fsm.Notification) {
	if !s.HasSubscribers() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range events {
		n := &events[i]
		if s.addLocked(classes, n); n.Fields != nil {
			s.addFieldsLocked(classes, n)
		}
		s.filterLastLocked()
	}
	if !s.sending {
		s.sending = true
		go s.run()
	}
}

func (s *Sender) addLocked(classes fsm.Class, n *fsm.Notification) {
	if len(s.queue.list) >= maxBatchItems {
		s.full = append(s.full, s.queue)
		s.queue = batch{list: make([]item, 0, maxBatchItems), ahead: s.queue.size()}
	}
	s.queue.add(classes, n)
}

func (s *Sender) run() {
	for s.Send() {
	}
}

// Send delivers the queued notifications and reports whether there were any. Call it before
// replying to a subscriber, so that earlier notifications arrive before the reply.
func (s *Sender) Send() (more bool) {
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	s.mu.Lock()
	full, b, lost := s.full, s.queue, s.filter.lost
	s.full, s.queue, s.filter.overload = nil, batch{list: s.spare.list[:0], keys: s.spare.keys[:0]}, overload{}
	more = len(b.list)+len(full) > 0
	s.sending = s.sending && more
	s.mu.Unlock()
	if len(lost) > 0 {
		s.Lost(interest.GapOf(lost))
	}
	for i := range full {
		s.sendBatch(&full[i])
		full[i] = batch{}
	}
	s.sendBatch(&b)
	if s.spare = b; b.size() > maxSpareBytes {
		s.spare, s.composer = batch{}, composer{}
	}
	return more
}

func (s *Sender) sendBatch(b *batch) {
	key := b.keys
	for burst := range slices.Chunk(b.list, maxCoalesced) {
		s.Coalesce(func() {
			for i := range burst {
				n := &burst[i]
				s.send(n, key)
				key = key[n.length+n.fields:]
			}
		})
	}
}

// send delivers one notification. data starts with its key.
func (s *Sender) send(n *item, data []byte) {
	if s.Begin != nil && (n.index != s.index || n.index == 0) {
		s.index = n.index
		s.Begin(n.index)
	}
	if s.Skip != nil && n.skipped > 0 {
		s.Skip(n.skipped)
	}
	s.composer.compose(n, data, func(channel, message []byte) { s.Deliver(channel, message, n.client) })
}

// A composer builds the messages of notifications in buffers that it reuses.
type composer struct{ channelBuf, eventBuf, messageBuf []byte }

// compose passes the messages of n to yield, keyspace channel first as in Redis. data starts with n's key.
func (c *composer) compose(n *item, data []byte, yield func(channel, message []byte)) {
	key := data[:n.length]
	c.eventBuf = append(c.eventBuf[:0], n.event...)
	if n.classes&fsm.ByKey != 0 {
		c.channelBuf = append(c.channel("__keyspace@", n.db), key...)
		yield(c.channelBuf, c.eventBuf)
	}
	if n.classes&fsm.ByEvent != 0 {
		c.channelBuf = append(c.channel("__keyevent@", n.db), c.eventBuf...)
		yield(c.channelBuf, key)
	}
	if n.fields > 0 {
		c.composeFields(n, key, data[n.length:][:n.fields], yield)
	}
}

// channel writes a channel name prefix into channelBuf and returns it.
func (c *composer) channel(kind string, db int) []byte {
	return append(strconv.AppendInt(append(c.channelBuf[:0], kind...), int64(db), 10), "__:"...)
}
