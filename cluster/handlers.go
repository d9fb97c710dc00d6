package cluster

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/audit"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/query"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// registerHandlers installs the handlers for all RPC kinds.
func (n *Node) registerHandlers() {
	n.registerRepairHandlers()
	queries := &query.Router{Self: n.cfg.NodeID, Trans: n.trans, Members: n.status.members}
	n.trans.Handle(rpc.KindQuery, false, queries.Serve)
	n.Queries = queries
	n.trans.HandleFeeds(transport.Messages, func(f *transport.Feed) { n.publisher.hub.Accept(f) })
	n.trans.HandleFeeds(transport.Proposals, func(f *transport.Feed) { n.proposalForwarder.Leader.Serve(n.tasks.Ctx, f) })
	n.trans.HandleInline(rpc.KindFastReadIndex, n.reader.HandleFastReadIndex)
	n.trans.HandleInline(rpc.KindTerm, n.reader.HandleTerm)
	n.trans.HandleInline(rpc.KindClock, n.clockMonitor.HandleClock)
	n.trans.Handle(rpc.KindLeaderHint, false, n.handleLeaderHint)
	n.trans.Handle(rpc.KindRestart, true, n.elector.HandleRestart)
	n.trans.Handle(rpc.KindReadIndex, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.reader.HandleReadIndex(ctx, req)
	})
	rpc.Handle(n.trans, rpc.KindAcks, false, func(ctx context.Context, q *write.AckRequest) (any, error) { return n.acks.HandleQuery(ctx, *q) })
	n.trans.Handle(rpc.KindForward, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.commandForwarder.HandleForward(ctx, req)
	})
	n.trans.Handle(rpc.KindProgress, false, func(_ context.Context, from transport.Peer, text []byte) ([]byte, error) {
		return n.peers.HandleProgress(from.ID, text)
	})
	rpc.Handle(n.trans, rpc.KindJoin, true, func(ctx context.Context, r *api.JoinRequest) (any, error) {
		return struct{}{}, n.admin.HandleJoin(ctx, *r)
	})
	rpc.Handle(n.trans, rpc.KindAddNode, false, func(ctx context.Context, r *api.JoinRequest) (any, error) {
		return struct{}{}, n.Join(ctx, *r)
	})
	rpc.Handle(n.trans, rpc.KindToken, false, func(ctx context.Context, r *membership.TokenRequest) (any, error) {
		return struct{}{}, n.tokens.HandleToken(ctx, *r)
	})
	rpc.Handle(n.trans, rpc.KindInvitation, true, func(_ context.Context, r *membership.Invitation) (any, error) {
		return n.lifecycle.AcceptInvitation(*r)
	})
	rpc.Handle(n.trans, rpc.KindLeave, false, func(ctx context.Context, r *membership.LeaveRequest) (any, error) {
		return struct{}{}, n.admin.HandleLeave(ctx, *r)
	})
	rpc.Handle(n.trans, rpc.KindPrepareVersion, false, func(_ context.Context, version *uint64) (any, error) {
		return struct{}{}, n.lifecycle.RequireVersion(*version)
	})
	rpc.Handle(n.trans, rpc.KindTransfer, false, func(ctx context.Context, r *leadership.TransferRequest) (any, error) {
		return struct{}{}, n.transferer.HandleTransfer(ctx, *r)
	})
	rpc.Handle(n.trans, rpc.KindAnnounce, false, func(ctx context.Context, m *system.Member) (any, error) {
		return struct{}{}, n.announcer.HandleAnnounce(ctx, *m)
	})
	rpc.Handle(n.trans, rpc.KindHello, true, func(context.Context, *struct{}) (any, error) { return struct{}{}, nil })
	rpc.Handle(n.trans, rpc.KindRelay, false, func(ctx context.Context, m *system.Member) (any, error) {
		return struct{}{}, n.leadership.AtLeader(ctx, rpc.KindAnnounce, m, func(ctx context.Context) error { return n.announcer.HandleAnnounce(ctx, *m) })
	})
	rpc.Handle(n.trans, rpc.KindRemoved, false, func(_ context.Context, o *replica.View) (any, error) {
		return struct{}{}, n.lifecycle.HandleRemoved(*o)
	})
	rpc.Handle(n.trans, rpc.KindMembers, false, func(context.Context, *struct{}) (any, error) { return n.leadership.View(), nil })
	rpc.Handle(n.trans, rpc.KindLeaderReport, false, func(ctx context.Context, r *replica.LeaderTerm) (any, error) { return n.elector.Report(ctx, *r), nil })
	rpc.Handle(n.trans, rpc.KindVoid, true, func(_ context.Context, r *membership.VoidRequest) (any, error) {
		return n.state.Identity().RulesOut(r.Cluster), nil
	})
}

func (n *Node) registerRepairHandlers() {
	rpc.Handle(n.trans, rpc.KindAudit, false, func(ctx context.Context, _ *struct{}) (any, error) { return n.auditor.HandleAudit(ctx) })
	rpc.Handle(n.trans, rpc.KindDigest, false, func(ctx context.Context, r *repair.DigestRequest) (any, error) {
		sum, err := n.auditor.Digest(ctx, *r)
		return repair.DigestReply{Form: fsm.DigestForm, Sum: sum}, err
	})
	rpc.Handle(n.trans, rpc.KindAuditResult, false, func(_ context.Context, r *audit.Result) (any, error) { return struct{}{}, n.auditor.ApplyResult(*r) })
	rpc.Handle(n.trans, rpc.KindRebuild, false, func(ctx context.Context, _ *struct{}) (any, error) { return struct{}{}, n.rebuilder.RebuildSelf(ctx) })
	rpc.Handle(n.trans, rpc.KindSpool, false, func(ctx context.Context, r *repair.SpoolRequest) (any, error) {
		return n.rebuilder.HandleSpool(ctx, *r)
	})
	n.trans.Handle(rpc.KindChunk, false, n.rebuilder.HandleChunk)
}
