package transport

import (
	"context"

	"github.com/hashicorp/raft"
)

// AskToCampaign sends TimeoutNow to node id, which then starts an election without a pre-vote. If
// ctx is done first, the request may still arrive.
func (t *Transport) AskToCampaign(ctx context.Context, id string) error {
	r, done := t.currentRaft(), make(chan error, 1)
	send := func() {
		req := &raft.TimeoutNowRequest{RPCHeader: t.header()}
		done <- r.TimeoutNow(raft.ServerID(id), raft.ServerAddress(id), req, new(raft.TimeoutNowResponse))
	}
	if r == nil || !t.spawn(send) {
		return notSent{ErrClosed}
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CampaignNext is like Campaign, but waits for its turn behind other requests, because the main loop of a follower
// under load is never idle. It reports false if ctx is done first.
func (t *Transport) CampaignNext(ctx context.Context) bool {
	r := t.currentRaft()
	if r == nil {
		return false
	}
	select {
	case r.inbox.out <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: t.header()}, RespChan: make(chan raft.RPCResponse, 1)}:
		return true
	case <-ctx.Done():
	case <-r.inbox.done:
	}
	return false
}

// Resign makes this node a follower if it leads or campaigns in the given term. hashicorp/raft has no call for that, but
// steps down for any AppendEntries request of its own term. Resign also ends any snapshot transfer, whose receiver
// could not vote.
//
// The main loop may be stuck, for example in a read of the log, while other goroutines keep sending heartbeats. The
// heartbeats of this term therefore stop at once, so that the followers can elect a leader in any case.
func (t *Transport) Resign(ctx context.Context, term uint64) {
	req := noOp()
	req.Term = term
	r := t.currentRaft()
	if r == nil {
		return
	}
	r.resigned.Store(term)
	if r.inbox.injectWhenIdle(ctx, req, func() bool { return true }) {
		r.inbox.awaitIdle()
	}
	t.links.closeIf(func(l *link) bool { return l.stream == streamRaft && l.dialed != "" })
}
