package cluster

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/audit"
	"github.com/raftkv/raftkv/cluster/internal/failover"
	"github.com/raftkv/raftkv/cluster/internal/history"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/logcopy"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/query"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/takeover"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// registerHandlers installs the handlers for all RPC kinds.
func (n *Node) registerHandlers() {
	n.registerMembershipHandlers()
	n.registerRepairHandlers()
	queries := &query.Dispatcher{Self: n.cfg.NodeID, Trans: n.trans, Members: n.status.members}
	n.trans.Handle(rpc.KindQuery, false, queries.Serve)
	n.Queries = queries
	n.trans.HandleFeeds(transport.Messages, func(f *transport.Feed) { n.publisher.hub.Accept(f) })
	n.trans.HandleFeeds(transport.Proposals, func(f *transport.Feed) { n.proposalForwarder.Leader.Serve(n.tasks.Ctx, f) })
	n.trans.HandleInline(rpc.KindFastReadIndex, n.reader.HandleFastReadIndex)
	n.trans.HandleInline(rpc.KindTerm, n.reader.HandleTerm)
	n.trans.HandleInline(rpc.KindClock, n.clockMonitor.HandleClock)
	rpc.HandleFrom(n.trans, leadership.TopicLeaderHint, false, n.handleLeaderHint)
	rpc.HandleFrom(n.trans, failover.TopicRestart, true, n.elector.HandleRestart)
	n.trans.Handle(rpc.KindReadIndex, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.reader.HandleReadIndex(ctx, req)
	})
	n.trans.Handle(rpc.KindForward, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.commandForwarder.HandleForward(ctx, req)
	})
	n.trans.Handle(rpc.KindLeasedForward, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
		return n.commandForwarder.HandleLeased(ctx, req)
	})
	n.trans.Handle(rpc.KindStamp, false, func(context.Context, transport.Peer, []byte) ([]byte, error) { return lease.Stamp(), nil })
	n.trans.Handle(rpc.KindProgress, false, func(_ context.Context, from transport.Peer, text []byte) ([]byte, error) {
		return n.peers.HandleProgress(from.ID, text)
	})
	rpc.Handle(n.trans, write.TopicAcks, false, n.acks.HandleQuery)
	rpc.HandleAction(n.trans, leadership.TopicTransfer, false, n.transferer.HandleTransfer)
	rpc.Handle(n.trans, leadership.TopicMembers, false, func(context.Context, *struct{}) (replica.View, error) {
		return n.leadership.View(), nil
	})
	n.trans.Handle(rpc.KindEcho, false, takeover.HandleEcho)
	rpc.Handle(n.trans, takeover.TopicSurvey, false, n.surveyor.HandleSurvey)
	rpc.Handle(n.trans, takeover.TopicIntent, false, n.leaderWatcher.HandleIntent)
	rpc.HandleAction(n.trans, takeover.TopicTakeOver, false, n.leaderWatcher.HandleTakeOver)
	rpc.Handle(n.trans, logcopy.TopicEntries, false, n.logSource.HandleEntries)
	rpc.HandleFrom(n.trans, logcopy.TopicSnapshot, false, n.logSource.HandleSnapshot)
	rpc.Handle(n.trans, failover.TopicLeaderReport, false, func(ctx context.Context, gone replica.LeaderTerm) (failover.LeaderReport, error) {
		return n.elector.Report(ctx, gone), nil
	})
}

func (n *Node) registerMembershipHandlers() {
	rpc.HandleAction(n.trans, membership.TopicJoin, true, n.admin.HandleJoin)
	rpc.HandleAction(n.trans, membership.TopicAddNode, false, n.admin.Join)
	rpc.HandleAction(n.trans, membership.TopicToken, false, n.tokens.HandleToken)
	rpc.HandleAction(n.trans, membership.TopicLeave, false, n.admin.HandleLeave)
	rpc.HandleAction(n.trans, membership.TopicAnnounce, false, n.announcer.HandleAnnounce)
	rpc.HandleAction(n.trans, membership.TopicHello, true, func(context.Context, *struct{}) error { return nil })
	rpc.HandleAction(n.trans, membership.TopicRelay, false, func(ctx context.Context, m system.Member) error {
		local := func(ctx context.Context) error { return n.announcer.HandleAnnounce(ctx, m) }
		return n.leadership.AtLeader(ctx, rpc.NewRequest(membership.TopicAnnounce, m, nil), local)
	})
	rpc.HandleAction(n.trans, membership.TopicPrepareVersion, false, func(_ context.Context, version uint64) error {
		return n.lifecycle.RequireVersion(version)
	})
	rpc.Handle(n.trans, membership.TopicSecrets, false, n.lifecycle.HandleSecrets)
	rpc.HandleAction(n.trans, membership.TopicRemoved, false, func(_ context.Context, v replica.View) error {
		return n.lifecycle.HandleRemoved(v)
	})
	rpc.Handle(n.trans, membership.TopicInvitation, true, func(ctx context.Context, r membership.Invitation) (system.Member, error) {
		return n.lifecycle.AcceptInvitation(r, transport.ProofOf(ctx))
	})
	rpc.Handle(n.trans, membership.TopicVoid, true, func(_ context.Context, r membership.VoidRequest) (bool, error) {
		return n.state.Identity().RulesOut(r.Cluster), nil
	})
}

func (n *Node) registerRepairHandlers() {
	rpc.Handle(n.trans, repair.TopicAudit, false, func(ctx context.Context, _ *struct{}) (api.AuditReport, error) {
		return n.auditor.HandleAudit(ctx)
	})
	rpc.Handle(n.trans, repair.TopicDigest, false, func(ctx context.Context, r repair.DigestRequest) (repair.DigestReply, error) {
		if n.divergence.ForkIndex() > 0 { // a forked node will never apply the audit's entry
			return repair.DigestReply{Form: fsm.DigestForm, Forked: true}, nil
		}
		sum, err := n.auditor.Digest(ctx, r)
		return repair.DigestReply{Form: fsm.DigestForm, Sum: sum}, err
	})
	rpc.HandleAction(n.trans, repair.TopicAuditResult, false, func(_ context.Context, r audit.Result) error { return n.auditor.ApplyResult(r) })
	rpc.HandleAction(n.trans, repair.TopicRebuild, false, func(ctx context.Context, _ *struct{}) error { return n.rebuilder.RebuildSelf(ctx) })
	rpc.Handle(n.trans, history.TopicFork, false, func(context.Context, api.Empty) (uint64, error) { return n.divergence.ForkIndex(), nil })
	rpc.Handle(n.trans, repair.TopicSpool, false, n.rebuilder.HandleSpool)
	n.trans.Handle(rpc.KindChunk, false, n.rebuilder.HandleChunk)
}
