package transport

import (
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// errNotConsumed closes a pipeline whose responses Raft has stopped consuming.
var errNotConsumed = errors.New("raft stopped consuming pipeline responses")

// pipeline implements raft.AppendPipeline. Raft calls AppendEntries on one goroutine and consumes
// the responses on another.
type pipeline struct {
	c      *raftConn
	ready  chan raft.AppendFuture // holds a full window, so that receive normally does not block
	done   chan struct{}          // closed by Close
	once   sync.Once
	failed chan struct{} // closed when err is set
	last   *appendFuture // last request sent; used only by the sending goroutine

	rejected atomic.Bool // the peer rejected a request, so Raft has stopped consuming responses

	mu           sync.Mutex       // guards the fields below
	freed        sync.Cond        // signaled when queue shrinks or err is set
	queue        []*appendFuture  // unanswered requests, oldest first; only receive removes them
	bytes        int              // size of the entries in queue
	lastResponse time.Time        // when the last response arrived
	services     [2]time.Duration // how long the peer spent on the last two requests with entries
	err          error            // why the pipeline closed
}

func (r *raftTransport) newPipeline(c *raftConn) (*pipeline, error) {
	p := &pipeline{c: c, ready: make(chan raft.AppendFuture, maxInFlightDistant), done: make(chan struct{}), failed: make(chan struct{}), lastResponse: time.Now()}
	p.freed.L = &p.mu
	c.link.SetReadDeadline(p.lastResponse.Add(r.t.limits.rpc))
	if !r.t.spawn(p.receive) {
		c.link.Close()
		return nil, ErrClosed
	}
	return p, nil
}

// Consumer yields each request, in order, once it has been answered or has failed. This includes
// partially sent requests.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.ready }

// sendInParts sends req in parts of at most appendBytes, each with its own future, and returns
// the first. If it stops early, it truncates req.Entries to those sent; Raft rereads the request to
// learn where to resume.
func (p *pipeline) sendInParts(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	part := p.c.r.nextPart(req, 0)
	first, err := p.send(part, resp)
	if part == req {
		return first, err
	}
	sent := len(part.Entries)
	for err == nil && sent < len(req.Entries) && !p.rejected.Load() && p.c.r.mayContinue(p.c.id, req.Term) {
		part = p.c.r.nextPart(req, sent)
		_, err = p.send(part, new(raft.AppendEntriesResponse))
		sent += len(part.Entries)
	}
	req.Entries = req.Entries[:sent]
	return first, err
}

// send sends req, then blocks until the window allows another request.
// Blocking afterwards lets Raft's next request include all entries that arrive meanwhile.
func (p *pipeline) send(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	t := p.c.r.t
	if t.muted.Load() {
		return nil, errMuted
	}
	if !p.c.usable() {
		p.c.link.Close() // responses may be pending, so do not redial; Raft falls back to single requests
		return nil, errMoved
	}
	p.c.r.prepare(req)
	f := &appendFuture{start: time.Now(), req: req, resp: resp, size: entriesSize(req.Entries)}
	f.answered.Add(1)
	if f.start.After(p.c.renewAt) {
		p.c.link.SetWriteDeadline(f.start.Add(t.limits.rpc))
		p.c.renewAt = f.start.Add(t.limits.rpc / 4)
	}
	f.follower = p.c.followIntake(f.size)
	if err := p.push(f); err != nil {
		f.follower.stop()
		return nil, err
	}
	if err := p.c.send(req); err != nil {
		p.fail(err) // receive delivers the failed future to Raft
		return nil, err
	}
	p.last = f
	return f, p.waitForSlot()
}

// push queues f. It must precede the send, so that receive can match the response.
func (p *pipeline) push(f *appendFuture) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.queue, p.bytes = append(p.queue, f), p.bytes+f.size
	}
	return p.err
}

// Close closes the pipeline and fails unanswered requests.
func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.done) })
	p.fail(raft.ErrPipelineShutdown)
	return nil
}

// fail closes the connection and records the first error.
func (p *pipeline) fail(reason error) {
	p.mu.Lock()
	if p.err == nil {
		p.err = reason
		close(p.failed)
	}
	p.mu.Unlock()
	p.freed.Broadcast()
	p.c.link.Close()
}

// receive matches responses to requests. After the first error it fails all remaining requests.
func (p *pipeline) receive() {
	for {
		kind, err := p.c.in.next(responseBufferSize - raftHeaderSize)
		if err != nil && p.extendDeadline(err) {
			continue
		}
		f := p.oldest()
		if err == nil && f == nil {
			err = errMalformed // unsolicited response
		}
		if err == nil {
			f.err, err = p.c.in.dec.response(kind, f.resp)
		}
		if err != nil {
			p.fail(err)
			p.failAll()
			return
		}
		if f.err == nil {
			p.c.r.appended(p.c.id, f.start, f.req, f.resp)
		}
		if f.err != nil || !f.resp.Success {
			p.rejected.Store(true)
		}
		f.answered.Done()
		if !p.deliver(f) {
			p.fail(errNotConsumed)
			p.failAll()
			return
		}
	}
}

// extendDeadline reports whether err is a read timeout with no response overdue, and if so sets a
// new deadline. Renewing lazily avoids setting a deadline for every request.
func (p *pipeline) extendDeadline(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	since := now
	if len(p.queue) > 0 {
		since = p.queue[0].start
		if p.lastResponse.After(since) {
			since = p.lastResponse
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

// deliver hands the oldest request, f, to Raft and then frees its slot, in that order because a
// commit is waiting for the response. It returns false if Raft has stopped consuming.
func (p *pipeline) deliver(f *appendFuture) bool {
	defer f.follower.stop()
	consumed := true
	select {
	case p.ready <- f:
	default:
		consumed = p.deliverSlow(f)
	}
	p.mu.Lock()
	p.queue, p.bytes = slices.Delete(p.queue, 0, 1), p.bytes-f.size
	now := time.Now()
	p.recordServiceLocked(f, now)
	p.lastResponse = now
	p.mu.Unlock()
	p.freed.Signal()
	return consumed
}

// deliverSlow is the slow path of deliver, used when the ready channel is full. After a rejected
// append, Raft stops consuming but may send a few more requests (replication.go,
// pipelineReplicate). Without a timeout here, Raft would block in waitForSlot forever and never
// close the pipeline.
func (p *pipeline) deliverSlow(f *appendFuture) bool {
	timeout := time.NewTimer(p.c.r.t.limits.rpc)
	defer timeout.Stop()
	select {
	case p.ready <- f:
		return true
	case <-timeout.C:
	case <-p.done:
	case <-p.c.r.done:
	}
	return false
}

// failAll fails the remaining requests. p.err must be set.
func (p *pipeline) failAll() {
	for f := p.oldest(); f != nil; f = p.oldest() {
		p.mu.Lock()
		f.err = p.err
		p.mu.Unlock()
		f.answered.Done()
		p.deliver(f)
	}
}

// appendFuture implements raft.AppendFuture.
type appendFuture struct {
	start    time.Time
	req      *raft.AppendEntriesRequest
	resp     *raft.AppendEntriesResponse
	size     int // of the entries, in bytes
	follower *intakeFollower
	answered sync.WaitGroup
	err      error // set before answered.Done
}

// Error blocks until the request is answered or fails.
func (f *appendFuture) Error() error {
	f.answered.Wait()
	return f.err
}

// Start returns the time the request was made.
func (f *appendFuture) Start() time.Time { return f.start }

// Request returns the request as sent, which may be a part of the request that Raft made.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.req }

// Response returns the response. It is valid once Error has returned nil.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }
