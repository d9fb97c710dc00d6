package cluster

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/audit"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// registerHandlers installs the handlers for all RPC kinds.
func (n *Node) registerHandlers() {
	n.registerRepairHandlers()
	n.trans.HandleFeeds(transport.Messages, func(f *transport.Feed) { n.publisher.hub.Accept(f) })
	n.trans.HandleFeeds(transport.Proposals, func(f *transport.Feed) { n.proposalForwarder.leader.Serve(n.tasks.ctx, f) })
	n.trans.HandleQuick(kindFastReadIndex, n.reader.handleFastReadIndex)
	n.trans.HandleQuick(kindTerm, n.reader.handleTerm)
	n.trans.HandleQuick(kindClock, n.clockMonitor.handleClock)
	n.trans.Handle(kindLeaderHint, false, n.handleLeaderHint)
	n.trans.Handle(kindRestart, true, n.elector.handleRestart)
	n.trans.Handle(kindReadIndex, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.reader.handleReadIndex(ctx, req)
	})
	handle(n.trans, kindAcks, false, func(ctx context.Context, q *ackRequest) (any, error) { return n.acks.handleQuery(ctx, *q) })
	n.trans.Handle(kindForward, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.commandForwarder.handleForward(ctx, req)
	})
	n.trans.Handle(kindProgress, false, func(_ context.Context, from transport.Peer, text []byte) ([]byte, error) {
		return n.peers.handleProgress(from.ID, text)
	})
	handle(n.trans, kindJoin, true, func(ctx context.Context, r *api.JoinRequest) (any, error) {
		return struct{}{}, n.admin.handleJoin(ctx, *r)
	})
	handle(n.trans, kindAddNode, false, func(ctx context.Context, r *api.JoinRequest) (any, error) {
		return struct{}{}, n.Join(ctx, *r)
	})
	handle(n.trans, kindToken, false, func(ctx context.Context, r *tokenRequest) (any, error) {
		return struct{}{}, n.tokens.handleToken(ctx, *r)
	})
	handle(n.trans, kindInvitation, true, func(_ context.Context, r *invitation) (any, error) { return n.lifecycle.acceptInvitation(*r) })
	handle(n.trans, kindLeave, false, func(ctx context.Context, r *leaveRequest) (any, error) {
		return struct{}{}, n.admin.handleLeave(ctx, *r)
	})
	handle(n.trans, kindPrepareVersion, false, func(_ context.Context, version *uint64) (any, error) {
		return struct{}{}, n.lifecycle.requireVersion(*version)
	})
	handle(n.trans, kindTransfer, false, func(ctx context.Context, r *transferRequest) (any, error) {
		return struct{}{}, n.transferer.handleTransfer(ctx, r.ID)
	})
	handle(n.trans, kindAnnounce, false, func(ctx context.Context, m *system.Member) (any, error) {
		return struct{}{}, n.announcer.handleAnnounce(ctx, *m)
	})
	handle(n.trans, kindHello, true, func(context.Context, *struct{}) (any, error) { return struct{}{}, nil })
	handle(n.trans, kindRelay, false, func(ctx context.Context, m *system.Member) (any, error) {
		return struct{}{}, n.leadership.atLeader(ctx, kindAnnounce, m, func(ctx context.Context) error { return n.announcer.handleAnnounce(ctx, *m) })
	})
	handle(n.trans, kindRemoved, false, func(_ context.Context, o *clusterView) (any, error) {
		return struct{}{}, n.lifecycle.handleRemoved(*o)
	})
	handle(n.trans, kindMembers, false, func(context.Context, *struct{}) (any, error) { return n.leadership.view(), nil })
	handle(n.trans, kindLeaderReport, false, func(ctx context.Context, r *leaderTerm) (any, error) { return n.elector.report(ctx, *r), nil })
	handle(n.trans, kindVoid, true, func(_ context.Context, r *voidRequest) (any, error) {
		return n.state.identity().Voids(r.Cluster), nil
	})
}

func (n *Node) registerRepairHandlers() {
	handle(n.trans, kindAudit, false, func(ctx context.Context, _ *struct{}) (any, error) { return n.auditor.handleAudit(ctx) })
	handle(n.trans, kindDigest, false, func(ctx context.Context, r *digestRequest) (any, error) {
		sum, err := n.auditor.digest(ctx, *r)
		return digestReply{fsm.DigestForm, sum}, err
	})
	handle(n.trans, kindAuditResult, false, func(_ context.Context, r *audit.Ruling) (any, error) { return struct{}{}, n.auditor.applyResult(*r) })
	handle(n.trans, kindRebuild, false, func(ctx context.Context, _ *struct{}) (any, error) { return struct{}{}, n.rebuilder.rebuildSelf(ctx) })
	handle(n.trans, kindSpool, false, func(ctx context.Context, r *spoolRequest) (any, error) { return n.rebuilder.handleSpool(ctx, *r) })
	n.trans.Handle(kindChunk, false, n.rebuilder.handleChunk)
}
