package transport

import (
	"errors"

	"github.com/hashicorp/raft"
)

// History decides whether two nodes may exchange Raft requests. Raft trusts any entry with a matching index and term,
// which is wrong once data directories have been rolled back. So the sender first sends a summary of its log: before
// each vote request, and before a leader's first request of a term on each connection. The summary has no response of
// its own.
type History interface {
	// Describe returns the summary to send before req.
	Describe(req any) []byte
	// Check returns an error if Raft must not see req. It is called for each request that follows a summary, and with
	// a nil summary for all requests of an older binary. The sender receives the error, and the connection is closed.
	Check(from string, req any, summary []byte) error
}

var errIsolated = errors.New("the node holds another history than its cluster's leader")

// TermOf returns the term of a Raft request, or 0 if it has none. leads reports whether the request replicates a
// leader's log.
func TermOf(req any) (term uint64, leads bool) {
	switch req := req.(type) {
	case *raft.AppendEntriesRequest:
		return req.Term, true
	case *raft.InstallSnapshotRequest:
		return req.Term, true
	case *raft.RequestVoteRequest:
		return req.Term, false
	case *raft.RequestPreVoteRequest:
		return req.Term, false
	}
	return 0, false
}

// Isolate permanently stops all Raft requests from and to this node. Calls are unaffected.
func (t *Transport) Isolate() { t.isolated.Store(true) }

// Isolated reports whether Isolate has been called.
func (t *Transport) Isolated() bool { return t.isolated.Load() }

// SharesHistory reports whether the process that answers calls to member id has accepted a Raft request from this node,
// or has sent one that this node accepted. Until then, its terms and indexes may belong to another history.
func (t *Transport) SharesHistory(id string) (shares bool) {
	t.calls.ifKnown(id, func(p *peer) {
		p.mu.Lock()
		defer p.mu.Unlock()
		shares = p.conn != nil && p.conn.link.instance == p.compared.Load()
	})
	return shares
}

// noteAccepted records that a request on Raft stream l has passed the check.
func (l *link) noteAccepted() {
	if l.accepted {
		return
	}
	if p, err := l.t.calls.peer(l.peer.ID); err == nil {
		l.accepted = true
		p.compared.Store(l.instance)
	}
}

// sendSummary sends the summary that must precede req, if any.
func (c *raftConn) sendSummary(req any) error {
	t := c.r.t
	if t.Isolated() {
		return errIsolated
	}
	term, leads := TermOf(req)
	if t.cfg.History == nil || !c.link.readsSummaries || leads && term == c.describedTerm {
		return nil
	}
	if c.describedTerm = 0; leads {
		c.describedTerm = term
	}
	c.out.begin().bytes(t.cfg.History.Describe(req))
	return c.out.send(kindSummary)
}

// historyCheck applies Config.History to the requests of one inbound Raft stream.
type historyCheck struct {
	link      *link
	summary   []byte // precedes the next request, or nil
	described bool   // the stream has carried a summary
}

// read takes the body of a summary message.
func (h *historyCheck) read(d *decoder) error {
	h.summary, h.described = append([]byte{}, d.bytes()...), true
	return d.end()
}

// check returns an error if Raft must not see req.
func (h *historyCheck) check(req any) error {
	t, summary := h.link.t, h.summary
	if h.summary = nil; t.Isolated() {
		return errIsolated
	}
	if t.cfg.History != nil && (summary != nil || !h.described) {
		if err := t.cfg.History.Check(h.link.peer.ID, req, summary); err != nil {
			return err
		}
	}
	h.link.noteAccepted()
	return nil
}
