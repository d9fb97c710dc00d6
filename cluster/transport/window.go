package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A leader can append thousands of entries during one round trip to a distant peer, whereas
// hashicorp/raft sends at most 64 per request. Requests to such a peer are therefore filled up from
// the log, and its pipeline has a wider window. Both follow Config.RoundTrip.
const (
	// minDistance is the round trip from which a peer counts as distant.
	minDistance = 1500 * time.Microsecond
	// maxInFlight limits a pipeline's unanswered requests. With two, the next request is already on the
	// wire when a response arrives. With more, Raft would send smaller batches (hashicorp/raft#541).
	maxInFlight = 2
	// maxInFlightDistant replaces maxInFlight for a distant peer. The requests are spread evenly over a
	// round trip, unless they would be less than minSpacing apart, which timers cannot do.
	maxInFlightDistant = 32
	minSpacing         = time.Millisecond
	// slowService is the time per request from which a distant peer gets requests no faster than it stores them. It
	// syncs each request separately, so it would otherwise lag by up to maxInFlightDistant syncs.
	slowService = 10 * time.Millisecond
	// maxBytesInFlight closes the wider window. It allows over 100 MB/s at a round trip of 70 ms.
	maxBytesInFlight = 2 * maxAppend
	// A filled request occupies the peer's main loop, so it has only what the leader could append in a
	// round trip, at one entry per minEntryInterval, and at most maxFilledEntries.
	minEntryInterval = 16 * time.Microsecond
	maxFilledEntries = 4096
)

// distance returns the round trip to node id if it is distant, and otherwise 0.
func (c *Config) distance(id string) time.Duration {
	if c.RoundTrip != nil {
		if d := c.RoundTrip(id); d >= minDistance {
			return d
		}
	}
	return 0
}

// fill appends the following log entries to a request for a distant peer, up to maxAppend bytes. Raft
// rereads the request to learn where to resume.
func (r *raftTransport) fill(id string, req *raft.AppendEntriesRequest) {
	cfg, n := &r.t.cfg, len(req.Entries)
	if n == 0 || n < cap(req.Entries) || cfg.ReadLog == nil { // Raft leaves capacity only at the end of the log
		return
	}
	limit := int(min(cfg.distance(id)/minEntryInterval, maxFilledEntries))
	if n >= limit {
		return
	}
	entries, size := slices.Clip(req.Entries), entriesSize(req.Entries)
	for size < maxAppend && len(entries) < limit {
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
		roundTrip := p.c.r.t.cfg.distance(p.c.id)
		if p.isFullLocked(roundTrip) {
			p.freed.Wait()
			continue
		}
		spacing := roundTrip / maxInFlightDistant
		if service := min(p.services[0], p.services[1]); service >= slowService { // ignores a single slow sync
			spacing = max(spacing, service)
		}
		early := spacing - time.Since(p.queue[len(p.queue)-1].start)
		if early <= 0 || spacing < minSpacing {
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

// recordServiceLocked estimates how long the peer spent on the request f, whose response has arrived at now. That excludes
// the round trip, and the wait behind the previous request. A request without entries does not reach the disk.
func (p *pipeline) recordServiceLocked(f *appendFuture, now time.Time) {
	if f.size == 0 {
		return
	}
	service := now.Sub(f.start)
	if service >= slowService {
		service = min(service-p.c.r.t.cfg.distance(p.c.id), now.Sub(p.lastResponse))
	}
	p.services = [2]time.Duration{service, p.services[0]}
}

// isFullLocked reports whether the wider window is used up. It also is if maxInFlight requests are
// overdue, because they then wait for the peer's disk, where larger batches help and more requests do not.
func (p *pipeline) isFullLocked(roundTrip time.Duration) bool {
	return roundTrip == 0 || len(p.queue) >= maxInFlightDistant || p.bytes >= maxBytesInFlight ||
		time.Since(p.queue[maxInFlight-1].start) > 2*roundTrip
}

// repeatsUnanswered reports whether the empty request req only repeats the last request, which is
// still in flight. Such repeats would keep a distant peer's pipeline from ever quiescing.
func (p *pipeline) repeatsUnanswered(req *raft.AppendEntriesRequest) bool {
	if p.last == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.last.req
	return len(p.queue) > 0 && p.err == nil && len(last.Entries) == 0 &&
		last.PrevLogEntry == req.PrevLogEntry && last.LeaderCommitIndex == req.LeaderCommitIndex && p.c.r.t.cfg.distance(p.c.id) > 0
}

func entrySize(e *raft.Log) int { return len(e.Data) + len(e.Extensions) + entryOverhead }

func entriesSize(entries []*raft.Log) (size int) {
	for _, e := range entries {
		size += entrySize(e)
	}
	return size
}
