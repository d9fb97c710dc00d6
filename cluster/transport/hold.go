package transport

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// holdRetry is how often a goroutine retries inbox.held, which it never blocks on, so that it can be
// canceled.
const holdRetry = time.Millisecond

var errRejected = errors.New("the local Raft node rejected the request")

// HeldLog is the local Raft log while no peer can change it. Its requests name no leader and commit
// nothing. It is valid until Release.
type HeldLog struct{ inbox *inbox }

// HoldLog delays the Raft requests of all peers, except heartbeats, and waits until Raft has handled the
// earlier ones. The log can then change only through the result, by compaction, or if this node leads.
func (t *Transport) HoldLog(ctx context.Context) (*HeldLog, error) {
	r := t.currentRaft()
	if r == nil || !t.Admitted() {
		return nil, errNotAdmitted
	}
	for !r.inbox.held.TryLock() {
		if !sleep.For(ctx, holdRetry) {
			return nil, ctx.Err()
		}
	}
	h := &HeldLog{r.inbox}
	if _, err := h.call(ctx, noOp(), nil); err != nil {
		h.Release()
		return nil, err
	}
	return h, nil
}

// Release lets the requests of peers through again.
func (h *HeldLog) Release() { h.inbox.held.Unlock() }

// Append passes the entries after prev to Raft as if the leader of term had sent them, so Raft first
// deletes any entries that conflict with them. With or without entries, it ends a candidacy in term.
func (h *HeldLog) Append(ctx context.Context, term uint64, prev raft.Log, entries []*raft.Log) error {
	req := noOp()
	req.Term, req.PrevLogEntry, req.PrevLogTerm, req.Entries = term, prev.Index, prev.Term, entries
	h.inbox.intercept(req)
	resp, err := h.call(ctx, req, nil)
	if r, ok := resp.(*raft.AppendEntriesResponse); err == nil && (!ok || !r.Success) {
		return errRejected
	}
	return err
}

// Install passes a snapshot to Raft as if the leader of term had sent it. Raft may still be reading data
// if ctx is done first.
func (h *HeldLog) Install(ctx context.Context, term uint64, meta *raft.SnapshotMeta, data io.Reader) error {
	req := &raft.InstallSnapshotRequest{RPCHeader: noOp().RPCHeader, Term: term}
	describeSnapshot(req, meta)
	resp, err := h.call(ctx, req, data)
	if r, ok := resp.(*raft.InstallSnapshotResponse); err == nil && (!ok || !r.Success) {
		return errRejected
	}
	return err
}

// call passes req to the main loop and returns the response.
func (h *HeldLog) call(ctx context.Context, req any, data io.Reader) (any, error) {
	answers := make(chan raft.RPCResponse, 1)
	for out := h.inbox.out; ; out = nil {
		select {
		case out <- raft.RPC{Command: req, Reader: data, RespChan: answers}:
		case a := <-answers:
			return a.Response, a.Error
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-h.inbox.done:
			return nil, ErrClosed
		}
	}
}

// awaitRelease read-locks b.held. It returns false if Raft shuts down first.
func (b *inbox) awaitRelease() bool {
	for !b.held.TryRLock() {
		select {
		case <-time.After(holdRetry):
		case <-b.done:
			return false
		}
	}
	return true
}
