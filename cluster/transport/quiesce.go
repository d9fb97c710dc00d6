package transport

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// hashicorp/raft sends each follower an empty AppendEntries every CommitTimeout, plus heartbeats on
// a separate timer. To save these wakeups, a pipeline quiesces once its follower has the whole log
// and knows it is committed: both Raft goroutines block here, and the last request is resent every
// Config.IdleInterval. The responses keep the leader's lease alive. DESIGN.md explains why
// CommitTimeout cannot simply be raised.

// errDeposed fails a heartbeat whose term ended while it was held. Sending the heartbeat would
// delay the election.
var errDeposed = errors.New("no longer replicating to this peer")

// quiesceSet tracks the quiesced pipelines.
type quiesceSet struct {
	last  atomic.Uint64 // last log index; see Appending
	count atomic.Int32  // len(wake), so that Appending need not lock

	mu   sync.Mutex               // guards the fields below
	wake map[string]chan struct{} // by node ID; closed and removed when the pipeline wakes
}

// Appending must be called with the last entry's index before Raft stores entries. It wakes all
// pipelines so that they are ready to send the entries.
func (t *Transport) Appending(last uint64) {
	t.quiesced.last.Store(last)
	if t.quiesced.count.Load() > 0 {
		t.Wake()
	}
}

// Wake wakes all quiesced pipelines. Call it on losing leadership: Raft's shutdown waits for the
// replication goroutines, which would otherwise not notice until the next idle interval.
func (t *Transport) Wake() {
	s := &t.quiesced
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, wake := range s.wake {
		close(wake)
	}
	clear(s.wake)
	s.count.Store(0)
}

// begin marks the pipeline to node id as quiesced and returns its wake channel. It returns nil if a
// pipeline from an earlier term is still quiesced.
func (s *quiesceSet) begin(id string) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wake[id] != nil {
		return nil
	}
	s.wake[id] = make(chan struct{})
	s.count.Add(1)
	return s.wake[id]
}

// end marks the pipeline to node id as awake, unless Wake has already done so. wake is the channel
// returned by begin.
func (s *quiesceSet) end(id string, wake chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if wake != nil && s.wake[id] == wake {
		close(wake)
		delete(s.wake, id)
		s.count.Add(-1)
	}
}

// wait blocks while the pipeline to node id is quiesced, and reports whether it was.
func (s *quiesceSet) wait(id string) bool {
	s.mu.Lock()
	wake := s.wake[id]
	s.mu.Unlock()
	if wake != nil {
		<-wake
	}
	return wake != nil
}

// AppendEntries sends req, or quiesces if req has nothing new for the follower. After quiescing it
// returns the future of an earlier, identical request.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if len(req.Entries) == 0 && p.upToDate(req) {
		return p.quiesce(req)
	}
	if len(req.Entries) == 0 && p.repeatsUnanswered(req) {
		return p.last, nil
	}
	p.c.r.fill(p.c.id, req)
	return p.sendInParts(req, resp)
}

// upToDate reports whether req is redundant: the follower has acknowledged an empty request that
// marked the end of the log as committed, and Raft has consumed that response.
func (p *pipeline) upToDate(req *raft.AppendEntriesRequest) bool {
	t, f := p.c.r.t, p.last
	if f == nil || t.cfg.IdleInterval == nil || t.cfg.Replicates == nil {
		return false
	}
	p.mu.Lock()
	answered := len(p.queue) == 0 && len(p.ready) == 0 && p.err == nil
	p.mu.Unlock()
	end := req.PrevLogEntry
	return answered && f.err == nil && f.resp.Success && len(f.req.Entries) == 0 &&
		f.req.PrevLogEntry == end && f.req.LeaderCommitIndex == end &&
		t.quiesced.last.Load() == end && t.cfg.Replicates(p.c.id, req.Term)
}

// quiesce resends req every idle interval. It returns when there are new entries, a response takes
// longer than the interval, the pipeline closes or the term ends.
func (p *pipeline) quiesce(req *raft.AppendEntriesRequest) (raft.AppendFuture, error) {
	t := p.c.r.t
	wake := t.quiesced.begin(p.c.id)
	defer t.quiesced.end(p.c.id, wake)
	if wake == nil || !p.upToDate(req) { // recheck: an append before begin would not have woken us
		return p.last, nil
	}
	for {
		select {
		case <-t.cfg.Ticker.Next(t.cfg.IdleInterval()):
		case <-wake:
			return p.last, nil
		case <-p.failed:
			return nil, p.waitForSlot()
		}
		if !p.upToDate(req) {
			return p.last, nil
		}
		again := *req
		if _, err := p.send(&again, new(raft.AppendEntriesResponse)); err != nil {
			return nil, err
		}
	}
}
