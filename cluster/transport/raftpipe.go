package transport

import (
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// inFlight is how many requests of a pipeline may wait for an answer. With two, the next one
// is already on its way when one is answered. With more, the library would send requests
// earlier, with fewer entries in each (hashicorp/raft#541).
const inFlight = 2

// errUntaken ends a pipeline if the library no longer takes its answers.
var errUntaken = errors.New("the library no longer takes the answers to its replication requests")

// pipeline sends requests without waiting for the answer to each. The library calls
// AppendEntries in one goroutine and takes the answers in another.
type pipeline struct {
	c     *raftConn
	ready chan raft.AppendFuture // has room for all unanswered requests, so that receive need not wait for the library
	done  chan struct{}          // closed by Close
	once  sync.Once
	ended chan struct{} // closed when err is set
	last  *appendFuture // the newest request, as it was sent; only the sender uses it

	mu     sync.Mutex
	freed  sync.Cond       // uses mu; signals that an answer came, or that the pipeline has ended
	queue  []*appendFuture // guarded by mu; unanswered requests, the oldest first; only receive removes any
	answer time.Time       // guarded by mu; when the last answer came
	err    error           // guarded by mu; why the pipeline has ended
}

func (r *raftTransport) newPipeline(c *raftConn) (*pipeline, error) {
	p := &pipeline{c: c, ready: make(chan raft.AppendFuture, inFlight), done: make(chan struct{}), ended: make(chan struct{}), answer: time.Now()}
	p.freed.L = &p.mu
	c.link.SetReadDeadline(p.answer.Add(r.t.limits.rpc))
	if !r.t.spawn(p.receive) {
		c.link.Close()
		return nil, ErrClosed
	}
	return p, nil
}

// Consumer returns the requests of AppendEntries in order, each once it is answered or has
// failed. It includes those that were sent only in part.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.ready }

// send sends a request, and shortens it like raftTransport.AppendEntries. It
// returns once fewer than inFlight requests are unanswered. So the library's next request
// has all entries that have come until then.
func (p *pipeline) send(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	t := p.c.r.t
	if t.muted.Load() {
		return nil, errMuted
	}
	if !p.c.fits() {
		p.c.link.Close() // answers may still be coming, so we do not replace the connection: the library falls back to single requests
		return nil, errMoved
	}
	p.c.r.outgoing(req)
	f := &appendFuture{start: time.Now(), req: req, resp: resp}
	f.answered.Add(1)
	if f.start.After(p.c.rearm) {
		p.c.link.SetWriteDeadline(f.start.Add(t.limits.rpc))
		p.c.rearm = f.start.Add(t.limits.rpc / 4)
	}
	if err := p.push(f); err != nil {
		return nil, err
	}
	if err := p.c.send(req); err != nil {
		p.end(err) // receive returns it to the library, like all that fail
		return nil, err
	}
	p.last = f
	return f, p.room()
}

// push adds a request to the queue. That must happen before it is sent, so that its answer
// finds it.
func (p *pipeline) push(f *appendFuture) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.queue = append(p.queue, f)
	}
	return p.err
}

// room waits until another request may be sent. It returns an error once the pipeline has
// ended.
func (p *pipeline) room() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.queue) >= inFlight && p.err == nil {
		p.freed.Wait()
	}
	return p.err
}

// Close ends the pipeline. Unanswered requests fail.
func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.done) })
	p.end(raft.ErrPipelineShutdown)
	return nil
}

// end closes the connection. Only the first reason is kept.
func (p *pipeline) end(why error) {
	p.mu.Lock()
	if p.err == nil {
		p.err = why
		close(p.ended)
	}
	p.mu.Unlock()
	p.freed.Broadcast()
	p.c.link.Close()
}

// receive matches answers to requests. After the first failure all remaining requests fail.
func (p *pipeline) receive() {
	for {
		kind, err := p.c.in.next(answerBuffer - raftHead)
		if err != nil && p.patient(err) {
			continue
		}
		f := p.oldest()
		if err == nil && f == nil {
			err = errMalformed // an answer without a request
		}
		if err == nil {
			f.err, err = p.c.in.reading.answer(kind, f.resp)
		}
		if err != nil {
			p.end(err)
			p.failAll()
			return
		}
		if f.err == nil {
			p.c.r.appended(p.c.id, f.req, f.resp)
		}
		f.answered.Done()
		if !p.deliver(f) {
			p.end(errUntaken)
			p.failAll()
			return
		}
	}
}

// patient handles a timeout while reading. The deadline is not set for every request, but
// only after it has passed. If no answer is late, patient sets a new one and returns
// true.
func (p *pipeline) patient(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	since := now
	if len(p.queue) > 0 {
		since = p.queue[0].start
		if p.answer.After(since) {
			since = p.answer
		}
	}
	due := since.Add(p.c.r.t.limits.rpc)
	if p.err != nil || !due.After(now) {
		return false
	}
	return p.c.link.SetReadDeadline(due) == nil
}

func (p *pipeline) oldest() *appendFuture {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 {
		return nil
	}
	return p.queue[0]
}

// deliver returns the oldest request to the library, then makes room for another one. The
// order matters, because a commit waits for the answer. It returns false if the library no
// longer takes answers.
func (p *pipeline) deliver(f *appendFuture) bool {
	wanted := true
	select {
	case p.ready <- f:
	default:
		wanted = p.press(f)
	}
	p.mu.Lock()
	p.queue = slices.Delete(p.queue, 0, 1)
	p.answer = time.Now()
	p.mu.Unlock()
	p.freed.Signal()
	return wanted
}

// press delivers a request if the channel is full. After a refusal the library takes no more
// answers, but may still send some requests (replication.go, pipelineReplicate). Without the
// time limit here, it would wait in room for ever and never close the pipeline.
func (p *pipeline) press(f *appendFuture) bool {
	late := time.NewTimer(p.c.r.t.limits.rpc)
	defer late.Stop()
	select {
	case p.ready <- f:
		return true
	case <-late.C:
	case <-p.done:
	case <-p.c.r.done:
	}
	return false
}

// failAll fails all remaining requests, after end.
func (p *pipeline) failAll() {
	for f := p.oldest(); f != nil; f = p.oldest() {
		p.mu.Lock()
		f.err = p.err
		p.mu.Unlock()
		f.answered.Done()
		p.deliver(f)
	}
}

// appendFuture is a request in a pipeline.
type appendFuture struct {
	start    time.Time
	req      *raft.AppendEntriesRequest
	resp     *raft.AppendEntriesResponse
	answered sync.WaitGroup
	err      error // set before answered is done
}

// Error waits for the answer.
func (f *appendFuture) Error() error {
	f.answered.Wait()
	return f.err
}

// Start returns when the request was made.
func (f *appendFuture) Start() time.Time { return f.start }

// Request returns what was sent: the library's request, shortened.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.req }

// Response returns the answer. It is empty until Error returns nil.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }
