package transport

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// inbox passes incoming RPCs to Raft's main loop, which handles one at a time and none while it
// waits for the disk. A connection has at most one RPC outstanding here, so order is preserved
// within a connection but not across connections.
type inbox struct {
	t      *Transport
	out    chan raft.RPC // unbuffered: a completed send means the main loop has the RPC
	done   <-chan struct{}
	filter Filter // may be nil
	// held is read-locked while a peer's request other than a heartbeat waits for the main loop, and
	// locked by HoldLog.
	held sync.RWMutex
	// installing is the snapshot that the main loop is reading from the network, or nil.
	installing atomic.Pointer[snapshotReader]
}

// Filter intercepts incoming Raft RPCs other than heartbeats, and this node's outgoing pre-vote
// requests. It may modify the request, or return a response to short-circuit it. It is called
// concurrently and must not block.
type Filter func(req any) (answer any)

// intercept returns the filter's response to req, or nil to let req through.
func (b *inbox) intercept(req any) any {
	if b.filter == nil {
		return nil
	}
	return b.filter(req)
}

// deliver passes rpc to the main loop or responds to it directly. It returns false if Raft has shut
// down.
func (b *inbox) deliver(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || !isHeartbeat(req) {
		if answer := b.intercept(rpc.Command); answer != nil {
			rpc.Respond(answer, nil)
			return true
		}
		if !b.awaitRelease() {
			return false
		}
		defer b.held.RUnlock()
	}
	select {
	case b.out <- rpc:
		return true
	default:
		return b.deliverWhenFree(rpc)
	}
}

// deliverWhenFree handles a request that arrives while the main loop is busy.
func (b *inbox) deliverWhenFree(rpc raft.RPC) bool {
	const pollInterval = 10 * time.Millisecond
	again := time.NewTicker(pollInterval)
	defer again.Stop()
	for {
		if answer := b.answerForLoop(rpc.Command); answer != nil {
			rpc.Respond(answer, nil)
			return true
		}
		select {
		case b.out <- rpc:
			return true
		case <-again.C:
		case <-b.done:
			return false
		}
	}
}

// answerForLoop returns the response that the transport may give in place of the busy main loop, or nil.
func (b *inbox) answerForLoop(command any) any {
	if snapshot := b.installing.Load(); snapshot != nil {
		return snapshot.intercept(command)
	}
	if req, ok := command.(*raft.AppendEntriesRequest); ok && isHeartbeat(req) && b.isStoring(req) {
		return &raft.AppendEntriesResponse{RPCHeader: b.t.header(), Term: req.Term, Success: true}
	}
	return nil
}

// isStoring reports whether the main loop is storing entries from the heartbeat's leader and term,
// in which case the transport may acknowledge the heartbeat itself. Otherwise a briefly slow disk
// would make a follower look dead, and two such followers would make the leader step down.
//
// This is safe because neither the term nor the leader can change during that write, and
// hashicorp/raft uses the response only for liveness (replication.go, heartbeat). Reads do not
// depend on it; see cluster/DESIGN.md.
func (b *inbox) isStoring(req *raft.AppendEntriesRequest) bool {
	if b.t.cfg.Storing == nil {
		return false
	}
	leader, term, storing := b.t.cfg.Storing()
	return storing && req.Term == term && string(req.ID) == leader
}

// header returns the RPC header for messages that the transport generates on Raft's behalf.
func (t *Transport) header() raft.RPCHeader {
	id := []byte(t.Identity().ID)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: id, Addr: id}
}

// Campaign starts an election immediately by injecting a TimeoutNow RPC, as in a leadership
// transfer: there is no pre-vote, and peers vote even if they have a leader.
//
// That could depose a healthy leader, so Campaign checks the allowed callback right before each
// attempt. It delivers the RPC only while the main loop is idle, so the loop cannot be processing
// an event that the check missed. Campaign returns false if the check fails or ctx is done first.
func (t *Transport) Campaign(ctx context.Context, allowed func() bool) bool {
	r := t.currentRaft()
	return r != nil && r.inbox.injectWhenIdle(ctx, &raft.TimeoutNowRequest{RPCHeader: t.header()}, allowed)
}

// awaitIdle waits briefly until the main loop has handled all events that are pending.
func (b *inbox) awaitIdle() {
	const timeout = 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(b.t.ctx, timeout)
	defer cancel()
	b.injectWhenIdle(ctx, noOp(), func() bool { return true })
}

// injectWhenIdle passes req to the main loop at a moment when the loop is waiting for events. It
// returns false if allowed does or ctx is done first.
func (b *inbox) injectWhenIdle(ctx context.Context, req any, allowed func() bool) bool {
	const again = time.Millisecond
	rpc := raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}
	for allowed() {
		select {
		case b.out <- rpc:
			return true
		default:
		}
		if !sleep.For(ctx, again) {
			return false
		}
	}
	return false
}

// noOp returns a request that hashicorp/raft ignores, because its term is out of date.
func noOp() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
}
