package clusterwide

import (
	"errors"
	"sync"
)

// maxQueued limits the bytes that wait in an outbox.
const maxQueued = 16 << 20

var errOverflow = errors.New("messages are produced faster than they can be sent")

// An outbox sends messages to another node in order, in batches. It has a goroutine only while it
// has messages. After the first failure it discards everything.
type outbox struct {
	send func(messages [][]byte) error
	fail func(err error) // called at most once, on the outbox's goroutine

	mu      sync.Mutex // guards the fields below
	queue   [][]byte
	size    int
	running bool // drain is running, or has failed
	err     error
}

// Push queues message, which must not be modified afterwards. It never blocks.
func (o *outbox) Push(message []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		return
	}
	if o.size += len(message); o.size > maxQueued {
		o.queue, o.err = nil, errOverflow
	} else {
		o.queue = append(o.queue, message)
	}
	if !o.running {
		o.running = true
		go o.drain()
	}
}

func (o *outbox) drain() {
	var err error
	for {
		batch, failure := o.take(err)
		if failure != nil {
			o.fail(failure)
		}
		if batch == nil {
			return
		}
		err = o.send(batch)
	}
}

// take records the result of the last send, and returns the next batch or the outbox's failure.
func (o *outbox) take(sendErr error) (batch [][]byte, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	batch, o.queue, o.size = o.queue, nil, 0
	if o.err == nil {
		o.err = sendErr
	}
	if o.err != nil {
		return nil, o.err
	}
	o.running = batch != nil
	return batch, nil
}
