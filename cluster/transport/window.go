package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A leader with a nearby quorum can append thousands of entries during one round trip to a distant
// peer, whereas hashicorp/raft sends at most 64 per request. Requests to such a peer are therefore
// filled up from the log, and its pipeline has a wider window; see Config.Distant.
const (
	// maxInFlight limits a pipeline's unanswered requests. With two, the next request is already on the
	// wire when a response arrives. With more, Raft would send smaller batches (hashicorp/raft#541).
	maxInFlight = 2
	// maxInFlightDistant replaces maxInFlight for a distant peer. The additional requests are spread
	// evenly over a round trip, which keeps batches large and delays an entry by an eighth of it.
	maxInFlightDistant = 8
	// maxBytesInFlight closes the wider window. It allows over 100 MB/s at a round trip of 70 ms.
	maxBytesInFlight = 2 * maxAppend
	// maxFilledEntries caps a filled request, which occupies the peer's main loop until it is stored.
	maxFilledEntries = 4096
)

// fill appends the following log entries to a request for a distant peer, up to maxAppend bytes. Raft
// rereads the request to learn where to resume.
func (r *raftTransport) fill(id string, req *raft.AppendEntriesRequest) {
	cfg, n := &r.t.cfg, len(req.Entries)
	if n == 0 || n < cap(req.Entries) || cfg.ReadLog == nil || !cfg.isDistant(id) { // Raft leaves capacity only at the end of the log
		return
	}
	entries, size := slices.Clip(req.Entries), entriesSize(req.Entries)
	for size < maxAppend && len(entries) < maxFilledEntries {
		e := new(raft.Log)
		if !cfg.ReadLog(entries[len(entries)-1].Index+1, e) {
			break
		}
		if size += entrySize(e); size <= maxAppend {
			entries = append(entries, e)
		}
	}
	if r.mayContinue(id, req.Term) { // otherwise the entries may come from a later leader
		req.Entries = entries
	}
}

// waitForSlot blocks until another request may be sent or the pipeline fails.
func (p *pipeline) waitForSlot() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.queue) >= maxInFlight && p.err == nil {
		if len(p.queue) >= p.window || p.bytes >= maxBytesInFlight {
			p.freed.Wait()
			continue
		}
		early := p.roundTrip/maxInFlightDistant - time.Since(p.queue[len(p.queue)-1].start)
		if early <= 0 {
			break
		}
		due := time.AfterFunc(early, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.freed.Signal()
		})
		p.freed.Wait()
		due.Stop()
	}
	return p.err
}

// repeatsUnanswered reports whether the empty request req only repeats the last request, which is
// still in flight. Such repeats would keep a distant peer's pipeline from ever quiescing.
func (p *pipeline) repeatsUnanswered(req *raft.AppendEntriesRequest) bool {
	if p.window == maxInFlight || p.last == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.last.req
	return len(p.queue) > 0 && p.err == nil && len(last.Entries) == 0 &&
		last.PrevLogEntry == req.PrevLogEntry && last.LeaderCommitIndex == req.LeaderCommitIndex
}

func entrySize(e *raft.Log) int { return len(e.Data) + len(e.Extensions) + entryOverhead }

func entriesSize(entries []*raft.Log) (size int) {
	for _, e := range entries {
		size += entrySize(e)
	}
	return size
}
