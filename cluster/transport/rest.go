package transport

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// The library sends each follower an empty request after every CommitTimeout, and heartbeats
// besides, each with a timer of its own. Once a follower has the whole log and knows that it is
// committed, its pipeline rests: both of the library's goroutines are held here, and the last
// request is sent again at each beat. Its answer is the sign of life that the library needs.
// DESIGN.md says why CommitTimeout cannot simply be long.

// errDeposed is for a heartbeat that was held while its term ended. A follower that got it would
// put off the election.
var errDeposed = errors.New("this node no longer leads that node")

// rests are the pipelines that rest.
type rests struct {
	last  atomic.Uint64 // see Appending
	count atomic.Int32  // len(of), so that an append need not lock
	awake atomic.Int32  // calls of KeepAwake that are not released

	mu sync.Mutex
	of map[string]chan struct{} // guarded by mu; by node id; closed and removed when the rest ends
}

// Appending must be called before the library stores entries, with the last one's index. It ends
// all rests, so that the library's goroutines are free when the entries are to be sent.
func (t *Transport) Appending(last uint64) {
	t.rests.last.Store(last)
	if t.rests.count.Load() > 0 {
		t.Rouse()
	}
}

// Rouse ends all rests. It should be called when this node no longer leads: the library's shutdown
// waits for its goroutines, and they would notice only at the next beat.
func (t *Transport) Rouse() {
	s := &t.rests
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, over := range s.of {
		close(over)
	}
	clear(s.of)
	s.count.Store(0)
}

// KeepAwake lets no pipeline rest until release is called. A handover needs that: the library may
// still ask a pipeline to send when the follower has just caught up, and waits until it has.
func (t *Transport) KeepAwake() (release func()) {
	t.rests.awake.Add(1)
	t.Rouse()
	return func() { t.rests.awake.Add(-1) }
}

// begin returns a channel that is closed when the node's rest is over. It returns nil if a
// pipeline of an earlier term still rests.
func (s *rests) begin(id string) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of[id] != nil {
		return nil
	}
	if s.of == nil {
		s.of = make(map[string]chan struct{})
	}
	s.of[id] = make(chan struct{})
	s.count.Add(1)
	return s.of[id]
}

// end ends the rest that begin returned over for, if it still lasts.
func (s *rests) end(id string, over chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if over != nil && s.of[id] == over {
		close(over)
		delete(s.of, id)
		s.count.Add(-1)
	}
}

// holdHeartbeat waits while the pipeline to a node rests.
func (t *Transport) holdHeartbeat(id string, term uint64) error {
	t.rests.mu.Lock()
	over := t.rests.of[id]
	t.rests.mu.Unlock()
	if over == nil {
		return nil
	}
	if <-over; !t.cfg.Replicates(id, term) {
		return errDeposed
	}
	return nil
}

// AppendEntries sends a request (see send). If that would tell the follower nothing new, the
// pipeline rests instead, and the future is that of an earlier request with the same content.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if len(req.Entries) == 0 && p.knows(req) {
		return p.rest(req)
	}
	return p.send(req, resp)
}

// knows reports whether the follower has confirmed the last request, and that one said that the
// log ends and is committed where req begins. The library must have taken the answer, too.
func (p *pipeline) knows(req *raft.AppendEntriesRequest) bool {
	t, f := p.c.r.t, p.last
	if f == nil || t.cfg.Beat == nil || t.cfg.Replicates == nil || t.rests.awake.Load() > 0 {
		return false
	}
	p.mu.Lock()
	answered := len(p.queue) == 0 && len(p.ready) == 0 && p.err == nil
	p.mu.Unlock()
	end := req.PrevLogEntry
	return answered && f.err == nil && f.resp.Success && len(f.req.Entries) == 0 &&
		f.req.PrevLogEntry == end && f.req.LeaderCommitIndex == end &&
		t.rests.last.Load() == end && t.cfg.Replicates(p.c.id, req.Term)
}

// rest sends req at each beat. It returns when there are new entries, when an answer has not come
// by the next beat, or when the pipeline or the term has ended.
func (p *pipeline) rest(req *raft.AppendEntriesRequest) (raft.AppendFuture, error) {
	t := p.c.r.t
	over := t.rests.begin(p.c.id)
	defer t.rests.end(p.c.id, over)
	if over == nil || !p.knows(req) { // an append before begin has roused nobody
		return p.last, nil
	}
	for {
		select {
		case <-t.cfg.Ticker.Next(t.cfg.Beat()):
		case <-over:
			return p.last, nil
		case <-p.ended:
			return nil, p.room()
		}
		if !p.knows(req) {
			return p.last, nil
		}
		again := *req
		if _, err := p.send(&again, new(raft.AppendEntriesResponse)); err != nil {
			return nil, err
		}
	}
}
