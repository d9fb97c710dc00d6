package conn

import (
	"runtime"
	"sync"
)

// clientsPerWorker is the number of queued clients per worker above which another worker starts.
const clientsPerWorker = 256

// A PushWriter writes push messages for all clients of a server. Waking one goroutine per
// subscriber would cost more than the writes themselves, and messages that arrive while the
// PushWriter is busy are coalesced into one write per client. Its goroutines run only while
// messages are queued. The zero value is ready to use.
type PushWriter struct {
	mu      sync.Mutex // guards all fields
	queue   []*Queue   // queue[head:] holds the clients with messages to write
	head    int
	workers int
	corks   int // calls of Cork without a matching Uncork
}

// Cork suspends writing until Uncork, so that a burst of messages is coalesced. The caller must
// not block in between.
func (p *PushWriter) Cork() {
	p.mu.Lock()
	p.corks++
	p.mu.Unlock()
}

// Uncork undoes one Cork. It may write to a client but never blocks on one.
func (p *PushWriter) Uncork() {
	p.mu.Lock()
	p.corks--
	if p.corks == 0 && p.workers == 0 && len(p.queue)-p.head == 1 { // one write is cheaper than waking a thread
		w := p.queue[p.head]
		p.queue[p.head] = nil
		p.queue, p.head = p.queue[:0], 0
		p.mu.Unlock()
		w.deliver()
		return
	}
	p.maybeStartWorkerLocked()
	p.mu.Unlock()
}

// UncorkAsync is like Uncork, but leaves every write to another goroutine. Use it if the caller has replies to send,
// which the writes would delay.
func (p *PushWriter) UncorkAsync() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.corks--
	p.maybeStartWorkerLocked()
}

func (p *PushWriter) enqueue(w *Queue) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = append(p.queue, w)
	p.maybeStartWorkerLocked()
}

func (p *PushWriter) maybeStartWorkerLocked() {
	queued := len(p.queue) - p.head
	if p.corks == 0 && queued > 0 && (p.workers == 0 || queued > clientsPerWorker*p.workers && p.workers < runtime.GOMAXPROCS(0)/2) {
		p.workers++
		go p.work()
	}
}

func (p *PushWriter) work() {
	runtime.Gosched() // let runnable publishers add their messages to the same writes
	for w := p.dequeue(); w != nil; w = p.dequeue() {
		w.deliver()
	}
}

// dequeue returns the next client, or nil if the calling worker must exit.
func (p *PushWriter) dequeue() *Queue {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.corks > 0 {
		p.workers--
		return nil
	}
	if p.head == len(p.queue) {
		p.queue, p.head = p.queue[:0], 0
		if cap(p.queue) > 4*clientsPerWorker {
			p.queue = nil
		}
		p.workers--
		return nil
	}
	w := p.queue[p.head]
	p.queue[p.head] = nil
	if p.head++; p.head > clientsPerWorker && 2*p.head > len(p.queue) {
		p.queue, p.head = append(p.queue[:0], p.queue[p.head:]...), 0
	}
	return w
}
