package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/audit"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// RPC kinds. The values are part of the wire format. Kinds marked "open" are accepted from nodes
// outside the cluster.
const (
	kindTerm transport.Kind = iota + 1
	kindReadIndex
	kindForward
	kindProgress
	kindJoin   // open: a node asks to be admitted
	kindPledge // open: a cluster invites an uninitialized node
	kindLeave
	kindTransfer
	kindAnnounce
	kindRemoved
	kindRelay // an announcement relayed to the leader by another member
	kindHello // open: a no-op whose handshake exchanges addresses
	kindMembers
	kindVoid // open: asks whether a cluster can never be bootstrapped
	kindAudit
	kindDigest         // requests the state digest at a log index
	kindRuling         // delivers the result of an audit
	kindRebuild        // asks the receiver to rebuild itself
	kindSpool          // asks the leader to copy its state to a file
	kindChunk          // fetches part of that file
	kindSuccession     // asks a voter whether it has evidence that the leader is dead
	kindInvite         // an operator's join request, forwarded by a member
	kindToken          // creates or drops join tokens
	kindOwnTerm        // a ReadIndex request that carries the voter's own term
	kindHolders        // asks how many members have stored a log index
	kindBulletin       // requests a leader hint; only the leader responds
	kindRestart        // open, so that the connection is not mistaken for the old leader's
	kindPrepareVersion // the leader is about to raise the cluster version
)

// registerHandlers installs the handlers for all RPC kinds.
func (n *Node) handleCalls() {
	n.handleAudits()
	n.trans.HandleFeeds(transport.Messages, func(f *transport.Feed) { n.publisher.hub.Accept(f) })
	n.trans.HandleFeeds(transport.Proposals, func(f *transport.Feed) { n.relayer.leader.Serve(n.ctx, f) })
	n.trans.HandleQuick(kindOwnTerm, n.reader.answerAtOnce)
	n.trans.HandleQuick(kindTerm, n.reader.answerTerm)
	n.trans.HandleQuick(kindClock, n.clockWatch.answer)
	n.trans.Handle(kindBulletin, false, n.answerScout)
	n.trans.Handle(kindRestart, true, n.succession.answerRestart)
	n.trans.Handle(kindReadIndex, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.reader.answerIndex(ctx, req)
	})
	handle(n.trans, kindHolders, false, func(ctx context.Context, q *holding) (any, error) { return n.holders.answer(ctx, *q) })
	n.trans.Handle(kindForward, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.forwarder.answer(ctx, req)
	})
	n.trans.Handle(kindProgress, false, func(_ context.Context, from transport.Peer, text []byte) ([]byte, error) {
		return n.peers.answer(from.ID, text)
	})
	handle(n.trans, kindJoin, true, func(ctx context.Context, r *api.JoinRequest) (any, error) {
		return struct{}{}, n.members.answerJoin(ctx, *r)
	})
	handle(n.trans, kindInvite, false, func(ctx context.Context, r *api.JoinRequest) (any, error) {
		return struct{}{}, n.Join(ctx, *r)
	})
	handle(n.trans, kindToken, false, func(ctx context.Context, r *tokenRequest) (any, error) {
		return struct{}{}, n.tokens.here(ctx, *r)
	})
	handle(n.trans, kindPledge, true, func(_ context.Context, r *pledgeRequest) (any, error) { return n.lifecycle.pledge(*r) })
	handle(n.trans, kindLeave, false, func(ctx context.Context, r *leaveRequest) (any, error) {
		return struct{}{}, n.members.leaveHere(ctx, *r)
	})
	handle(n.trans, kindPrepareVersion, false, func(_ context.Context, version *uint64) (any, error) {
		return struct{}{}, n.lifecycle.requireVersion(*version)
	})
	handle(n.trans, kindTransfer, false, func(ctx context.Context, r *target) (any, error) {
		return struct{}{}, n.transfers.here(ctx, r.ID)
	})
	handle(n.trans, kindAnnounce, false, func(ctx context.Context, m *system.Member) (any, error) {
		return struct{}{}, n.announcer.here(ctx, *m)
	})
	handle(n.trans, kindHello, true, func(context.Context, *struct{}) (any, error) { return struct{}{}, nil })
	handle(n.trans, kindRelay, false, func(ctx context.Context, m *system.Member) (any, error) {
		return struct{}{}, n.leadership.atLeader(ctx, kindAnnounce, m, func(ctx context.Context) error { return n.announcer.here(ctx, *m) })
	})
	handle(n.trans, kindRemoved, false, func(_ context.Context, o *outlook) (any, error) {
		return struct{}{}, n.lifecycle.removed(*o, n.lifecycle.pledges.Load())
	})
	handle(n.trans, kindMembers, false, func(context.Context, *struct{}) (any, error) { return n.leadership.outlook(), nil })
	handle(n.trans, kindSuccession, false, func(ctx context.Context, r *reign) (any, error) { return n.succession.testify(ctx, *r), nil })
	handle(n.trans, kindVoid, true, func(_ context.Context, r *voidRequest) (any, error) {
		return n.identity().Voids(r.Cluster), nil
	})
}

func (n *Node) handleAudits() {
	handle(n.trans, kindAudit, false, func(ctx context.Context, _ *struct{}) (any, error) { return n.audits.here(ctx) })
	handle(n.trans, kindDigest, false, func(ctx context.Context, r *digestRequest) (any, error) {
		sum, err := n.audits.digest(ctx, *r)
		return digestReply{fsm.DigestForm, sum}, err
	})
	handle(n.trans, kindRuling, false, func(_ context.Context, r *audit.Ruling) (any, error) { return struct{}{}, n.audits.heed(*r) })
	handle(n.trans, kindRebuild, false, func(ctx context.Context, _ *struct{}) (any, error) { return struct{}{}, n.rebuilds.here(ctx) })
	handle(n.trans, kindSpool, false, func(ctx context.Context, r *spoolRequest) (any, error) { return n.rebuilds.spool(ctx, *r) })
	n.trans.Handle(kindChunk, false, n.rebuilds.answerChunk)
}

func refusedf(format string, args ...any) error {
	return &api.RefusedError{Reason: fmt.Sprintf(format, args...)}
}

// refusedFinalf returns a RefusedError that retrying cannot fix.
func refusedForGood(format string, args ...any) error {
	return &api.RefusedError{Reason: fmt.Sprintf(format, args...), Final: true}
}

// transferRequest names the target of a leadership transfer; "" lets the leader choose.
type target struct{ ID string }

// handle registers a JSON handler. If open is set, nodes outside the cluster may call it. Refusals
// travel in the response, so their text reaches the operator unchanged.
func handle[R any](t *transport.Transport, k transport.Kind, intro bool, run func(context.Context, *R) (any, error)) {
	t.Handle(k, intro, func(ctx context.Context, _ transport.Peer, text []byte) ([]byte, error) {
		var r R
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, err
		}
		v, err := run(ctx, &r)
		var refused *api.RefusedError
		var moved *api.NotLeaderError
		switch {
		case errors.As(err, &refused):
			return json.Marshal(answer{Refused: refused.Reason, Final: refused.Final})
		case errors.As(err, &moved), errors.Is(err, api.ErrNoLeader):
			return json.Marshal(answer{NotLeader: true})
		case err != nil:
			return nil, err
		}
		value, err := json.Marshal(v)
		if err != nil {
			return nil, err
		}
		return json.Marshal(answer{Value: value})
	})
}

// response is the envelope of a JSON response.
type answer struct {
	Refused   string          `json:",omitempty"`
	Final     bool            `json:",omitempty"`
	NotLeader bool            `json:",omitempty"`
	Value     json.RawMessage `json:",omitempty"`
}

// decodeResponse decodes a response into v, or returns the error that it carries.
func open(text []byte, v any) error {
	var a answer
	if err := json.Unmarshal(text, &a); err != nil {
		return err
	}
	switch {
	case a.Refused != "":
		return &api.RefusedError{Reason: a.Refused, Final: a.Final}
	case a.NotLeader:
		return api.ErrNoLeader
	case v == nil:
		return nil
	}
	return json.Unmarshal(a.Value, v)
}

// request is an RPC with a JSON body and a JSON response.
type request struct {
	kind   transport.Kind
	body   any
	answer any // pointer to decode the response into, or nil
}

// call sends a request to the member with the given ID.
func (c *core) ask(ctx context.Context, id string, r request) error {
	text, err := json.Marshal(r.body)
	if err != nil {
		return err
	}
	text, err = c.trans.Call(ctx, id, r.kind, text)
	if err != nil {
		return err
	}
	return open(text, r.answer)
}

// callAddr sends a request to whichever node listens at addr.
func (c *core) askAddr(ctx context.Context, addr string, r request) error {
	text, err := json.Marshal(r.body)
	if err != nil {
		return err
	}
	_, text, err = c.trans.CallAddr(ctx, addr, r.kind, text)
	if err != nil {
		return err
	}
	return open(text, r.answer)
}
