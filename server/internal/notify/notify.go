// Package notify turns the Machine's keyspace events into pub/sub notifications for this node's
// subscribers. It knows nothing about commands.
package notify

import (
	"slices"
	"strconv"
	"sync"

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
	// Coalesce calls deliver and combines the messages for each client into one write.
	Coalesce func(deliver func())
	// Lost is called when notifications are dropped because the queue is full.
	Lost func(n int)

	mu      sync.Mutex
	full    []batch // guarded by mu; these precede queue
	queue   batch   // guarded by mu
	sending bool    // guarded by mu; the goroutine is running
	lost    int     // guarded by mu

	sendMu     sync.Mutex // serializes delivery; acquired before mu
	index      uint64     // guarded by sendMu; of the last notification
	spare      batch      // guarded by sendMu; recycled queue
	channelBuf []byte     // guarded by sendMu
	eventBuf   []byte     // guarded by sendMu
	messageBuf []byte     // guarded by sendMu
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
	client  int64
	index   uint64
}

// maxQueuedBytes limits the queue. It fills only if notifications arrive faster than one core can
// deliver them.
const maxQueuedBytes = 64 << 20

// maxCoalesced limits the notifications per coalesced write, because published messages are held
// back until that write is done.
const maxCoalesced = 256

// maxSpareBytes is the size of the largest queue buffer that is kept for reuse.
const maxSpareBytes = 256 << 10

// maxBatchItems is the length at which a batch is full. Growing one batch to the queue's limit would take
// over twice that memory, and free none of it until the last notification is sent.
const maxBatchItems = 4096

const itemBytes = 64

// size returns the size of the queue up to the end of b.
func (b *batch) size() int { return b.ahead + len(b.keys) + itemBytes*len(b.list) }

func (b *batch) add(classes fsm.Class, n *fsm.Notification) {
	b.list = append(b.list, item{classes: classes, event: n.Event, db: n.DB, length: len(n.Key), client: n.Client, index: n.Index})
	b.keys = append(b.keys, n.Key...)
}

// Enqueue queues notifications for the channels selected by classes. It never blocks.
func (s *Sender) Enqueue(classes fsm.Class, events []fsm.Notification) {
	if !s.HasSubscribers() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range events {
		n := &events[i]
		if s.queue.size() > maxQueuedBytes {
			s.lost += len(events) - i
			break
		}
		if len(s.queue.list) >= maxBatchItems {
			s.full = append(s.full, s.queue)
			s.queue = batch{list: make([]item, 0, maxBatchItems), ahead: s.queue.size()}
		}
		if s.queue.add(classes, n); n.Fields != nil && !s.queue.addFields(classes, n) {
			s.lost++
		}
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

// Send delivers the queued notifications and reports whether there were any. Call it before
// replying to a subscriber, so that earlier notifications arrive before the reply.
func (s *Sender) Send() (more bool) {
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	s.mu.Lock()
	full, b, lost := s.full, s.queue, s.lost
	s.full, s.queue, s.lost = nil, batch{list: s.spare.list[:0], keys: s.spare.keys[:0]}, 0
	s.sending = s.sending && len(b.list) > 0
	s.mu.Unlock()
	for i := range full {
		s.sendBatch(&full[i])
		full[i] = batch{}
	}
	s.sendBatch(&b)
	if s.spare = b; b.size() > maxSpareBytes {
		s.spare, s.messageBuf = batch{}, nil
	}
	if lost > 0 {
		s.Lost(lost)
	}
	return len(b.list) > 0
}

func (s *Sender) sendBatch(b *batch) {
	key := b.keys
	for burst := range slices.Chunk(b.list, maxCoalesced) {
		s.Coalesce(func() {
			for i := range burst {
				n := &burst[i]
				s.send(n, key[:n.length])
				if n.fields > 0 {
					s.sendFields(n, key[:n.length], key[n.length:][:n.fields])
				}
				key = key[n.length+n.fields:]
			}
		})
	}
}

// send delivers one notification, keyspace channel first as in Redis.
func (s *Sender) send(n *item, key []byte) {
	if s.Begin != nil && (n.index != s.index || n.index == 0) {
		s.index = n.index
		s.Begin(n.index)
	}
	s.eventBuf = append(s.eventBuf[:0], n.event...)
	if n.classes&fsm.ByKey != 0 {
		s.channelBuf = append(s.channel("__keyspace@", n.db), key...)
		s.Deliver(s.channelBuf, s.eventBuf, n.client)
	}
	if n.classes&fsm.ByEvent != 0 {
		s.channelBuf = append(s.channel("__keyevent@", n.db), s.eventBuf...)
		s.Deliver(s.channelBuf, key, n.client)
	}
}

// channel writes a channel name prefix into channelBuf and returns it.
func (s *Sender) channel(kind string, db int) []byte {
	return append(strconv.AppendInt(append(s.channelBuf[:0], kind...), int64(db), 10), "__:"...)
}
