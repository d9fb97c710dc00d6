package cluster

import (
	"context"
	"crypto/tls"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/system"
)

// This file is the Node's API. Each method delegates to the part that implements it.

// Submit queues proposals to be committed in the given order.
func (n *Node) Submit(ps []api.Proposal) {
	if len(ps) > 0 && ps[0].Forward {
		n.proposalForwarder.Forward(ps)
	} else {
		n.proposer.Submit(ps)
	}
}

// Wait submits a blocking command outside MULTI. p.Done is called exactly once:
//   - with a reply, once the command is served or rejected;
//   - with neither reply nor error, if it was canceled and consumed nothing;
//   - with an error, as for Submit.
//
// cancel may be called from any goroutine, at any time, and more than once.
func (n *Node) Wait(p api.Proposal) (cancel func()) {
	p.Done = faults.WrapReply(p.Commands[0].Args[0], p.Done)
	if write.IsLargeWait(&p) {
		return n.blocker.BeginLarge(p, n.Submit)
	}
	if p.Forward {
		return n.proposalForwarder.ForwardWait(p)
	}
	return n.blocker.Begin(p)
}

// HoldWrites keeps this node from proposing entries until ctx is done. It returns once no entry is
// in flight.
func (n *Node) HoldWrites(ctx context.Context) error { return n.proposer.Hold(ctx) }

// Tick waits until the log clock, the timestamp of the last applied entry, reaches now.
func (n *Node) Tick(ctx context.Context, now int64) error { return n.reader.Tick(ctx, now) }

// ReadBarrier waits until every write acknowledged before the call is applied locally. It fails on
// a follower.
func (n *Node) ReadBarrier(ctx context.Context) (now int64, err error) {
	return n.reader.LeaderBarrier(ctx)
}

// FollowerBarrier is like ReadBarrier but works on any node.
func (n *Node) FollowerBarrier(ctx context.Context) (now int64, err error) {
	return n.reader.FollowerBarrier(ctx)
}

// Freshness returns an upper bound on the staleness of the local state. If the bound exceeds the
// renew threshold, Freshness also starts a read barrier in the background.
func (n *Node) Freshness(renew time.Duration) (api.Freshness, error) {
	return n.reader.Freshness(renew)
}

// Used reports a key access to the leader, which uses it to choose keys to evict.
func (n *Node) Used(db int, key []byte) { n.outbox.Forwarded.Used(db, key) }

// Forward runs a command on the leader. It returns ErrUnknownOutcome if it cannot tell whether the
// command was executed.
func (n *Node) Forward(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	return n.commandForwarder.Forward(ctx, c, args)
}

// OnForward sets the function that runs commands forwarded by other nodes. Call it before
// Start.
func (n *Node) OnForward(run func(context.Context, api.Caller, [][]byte) ([]byte, error)) {
	n.commandForwarder.Execute = run
}

// Publish delivers messages to subscribers on all nodes, in a single cluster-wide order.
func (n *Node) Publish(ctx context.Context, ms []api.Message) error {
	return n.publisher.selector.Publish(ctx, ms)
}

// Post is like Publish for one message, but does not wait for delivery.
func (n *Node) Post(m api.Message) { n.publisher.selector.Post(m) }

// Listen waits until this node is receiving the pub/sub stream for k, so that it will see every
// message published afterward. It gives up after a short time if there is no leader.
func (n *Node) Listen(ctx context.Context, k api.SubscriptionKind) {
	n.publisher.selector.Listen(ctx, k)
}

// SetSubscribers connects the node to its clients' subscriptions. It must be called before Start.
func (n *Node) SetSubscribers(s api.Subscribers) {
	hub := n.publisher.hub
	hub.Deliver, hub.Listening, hub.Watch, hub.Gap = s.Deliver, s.HasSubscribers, s.WatchSubscriptions, s.ReportGap
	hub.QueueLimit, hub.Subscriptions, hub.EachPattern = s.MessageQueueLimit, s.Subscriptions, s.EachPattern
	n.launcher.applier.onSkip = s.ReportRestore
}

// OnMembership calls fn with this node's membership, and again after each change. fn must not block.
func (n *Node) OnMembership(fn func(api.Membership)) { n.lifecycle.OnChange(fn) }

// OnDivergence calls fn with this node's divergence, and again after each change. fn must not block.
func (n *Node) OnDivergence(fn func(api.Divergence)) { n.divergence.OnChange(fn) }

// LoadsAsMember reports whether the node is restoring its own snapshot at startup, and s lists its data directory as
// a member. It does not call the Machine.
func (n *Node) LoadsAsMember(s *system.State) bool {
	m, listed := s.Member(n.state.ID)
	return listed && m.Dir == n.state.Identity().DirName() && n.state.Loading.Load()
}

// SetRequiresLogin records whether the node's configuration gives the default user a password. Call it before Start.
func (n *Node) SetRequiresLogin(required bool) { n.state.RequiresLogin = required }

// SetLogins sets the function that reports who may add nodes. Without it, anyone may. The function must not block. Call
// SetLogins before Start.
func (n *Node) SetLogins(logins func() secret.Logins) { n.gatekeeper.Logins.Store(&logins) }

// SetRebuilding sets the function that reports whether the node is still rebuilding its search indexes after a start or
// a snapshot. While it is, the node cannot stand in for a peer that is about to stop. The replaying argument is true if
// committed entries remain to be applied. The function must not block.
func (n *Node) SetRebuilding(rebuilding func(replaying bool) bool) {
	n.state.Rebuilding.Store(&rebuilding)
}

// Settled reports whether this leader has applied everything acknowledged before its term.
func (n *Node) Settled() bool { return n.leadership.Settled() }

// EntrySize returns the bytes of proposals that fit into one entry at present.
func (n *Node) EntrySize() int { return n.proposer.EntrySize() }

// Leader returns the leader and its advertised addresses. self reports whether it is this node; ok
// is false if no live leader is known.
func (n *Node) Leader() (m system.Member, self, ok bool) { return n.leadership.Leader() }

// Members returns all members and their roles, sorted by ID.
func (n *Node) Members() []api.MemberStatus { return n.status.members() }

// Status returns the cluster status, polling the other members for their progress.
func (n *Node) Status(ctx context.Context) api.Status { return n.status.report(ctx) }

// CachedStatus is like Status, but contacts no member. It reports their progress as of the last background poll.
func (n *Node) CachedStatus() api.Status { return n.status.cached() }

// RecoveryPoint returns this node's recovery point without contacting peers. It is unknown on a voter.
func (n *Node) RecoveryPoint() api.RecoveryPoint { return n.learner.RecoveryPoint() }

// ReplicaAcks returns the number of followers that have stored index durably. It fails on a follower.
func (n *Node) ReplicaAcks(index uint64) (int, error) { return n.acks.Count(index) }

// AwaitReplicaAcks calls notify when at least want followers have stored the entry at index, or
// when this node stops being the leader.
func (n *Node) AwaitReplicaAcks(index uint64, want int, notify func()) (stop func()) {
	return n.acks.Await(index, want, notify)
}

// QueryReplicaAcks is like ReplicaAcks but works on any node. If fewer than want followers have
// stored the entry, the leader waits briefly before it responds.
func (n *Node) QueryReplicaAcks(ctx context.Context, index uint64, want int) (int, error) {
	return n.acks.Query(ctx, write.AckRequest{Index: index, Want: want})
}

// Join adds a node at an operator's request.
func (n *Node) Join(ctx context.Context, r api.JoinRequest) error { return n.admin.Join(ctx, r) }

// Leave removes the node with the given ID, or this node if id is empty. It refuses if the
// remaining voters would have no quorum.
func (n *Node) Leave(ctx context.Context, id string) error {
	return n.admin.Leave(ctx, membership.LeaveRequest{ID: id})
}

// ForceLeave is Leave without the quorum check.
func (n *Node) ForceLeave(ctx context.Context, id string) error {
	return n.admin.Leave(ctx, membership.LeaveRequest{ID: id, Force: true})
}

// SafeToStop returns nil if the cluster keeps its quorum without this node, and an
// *api.RefusedError otherwise. The error is Final if waiting cannot help: the cluster has too few
// voters to lose any, or has no quorum even with this node.
func (n *Node) SafeToStop(ctx context.Context) error { return n.quorumGuard.SafeToStop(ctx) }

// ProbeMembers opens a new connection to each other member with the given TLS configuration, and
// returns the results by node id.
func (n *Node) ProbeMembers(ctx context.Context, secure func(host string) *tls.Config) map[string]error {
	var ids []string
	for _, m := range n.status.members() {
		if m.ID != n.cfg.NodeID {
			ids = append(ids, m.ID)
		}
	}
	return n.peers.Probe(ctx, ids, secure)
}

// Transfer transfers leadership to the voter with the given ID, or to the best candidate if id is
// empty.
func (n *Node) Transfer(ctx context.Context, id string) error { return n.transferer.Transfer(ctx, id) }

// LeaderPriority returns the variable that holds Config.LeaderPriority. It may be changed at any time.
func (n *Node) LeaderPriority() *atomic.Int64 { return &n.peers.Priority }

// StepDown transfers leadership if this node is the leader and there is another voter. The boolean
// result reports whether a transfer was attempted. Commands that arrive during the transfer wait
// and are then redirected.
func (n *Node) StepDown(ctx context.Context) (attempted bool, err error) {
	return n.transferer.StepDown(ctx)
}

// AnnounceShutdown notifies the other members of a graceful shutdown, so they do not log warnings. It
// waits only briefly for them.
func (n *Node) AnnounceShutdown(ctx context.Context) { n.peers.AnnounceShutdown(ctx) }

// CreateToken creates a join token. Only its hash leaves this node.
func (n *Node) CreateToken(ctx context.Context, ttl time.Duration) (string, error) {
	return n.tokens.Create(ctx, ttl)
}

// Tokens returns the join tokens' hashes and expiry times, and whether a token is required.
func (n *Node) Tokens(ctx context.Context) (open []system.Token, required bool, err error) {
	return n.tokens.List(ctx)
}

// DropTokens deletes all join tokens and stops requiring them.
func (n *Node) DropTokens(ctx context.Context) error { return n.tokens.Drop(ctx) }

// Snapshot writes a snapshot now and removes all log entries that it covers.
func (n *Node) Snapshot(ctx context.Context) error { return n.snapshotter.WriteNow(ctx) }

// WritingSnapshot reports whether this node is writing a snapshot.
func (n *Node) WritingSnapshot() bool { return n.stats.Writing.Load() > 0 }

// LastSnapshot returns when the last snapshot was finished, in Unix seconds.
func (n *Node) LastSnapshot() int64 { return n.snapshotter.Stats.LastAt() }

// KeyReport returns the node's keys, and the key that each of its data files needs. It reads the files' headers.
func (n *Node) KeyReport() (api.KeyReport, error) { return n.dir.KeyReport(n.cfg.Keys) }

// Local returns this node's local statistics without contacting peers.
func (n *Node) Local() api.Local { return n.status.local() }

// CommitsStalled reports whether the leader is known to be unable to commit. It never blocks.
func (n *Node) CommitsStalled() bool { return n.peers.LeaderStalled() }

// HungColdIO returns how long a read or write of a cold file has been hanging, or 0 if none has waited for seconds. It
// never blocks.
func (n *Node) HungColdIO() time.Duration { return n.peers.HungColdIO() }

// SlowEntry reports whether this node is stuck applying an entry. It never blocks.
func (n *Node) SlowEntry() api.SlowEntry { return n.watchdog.Slow() }

// Audit compares the states of all members at the same log index.
func (n *Node) Audit(ctx context.Context) (api.AuditReport, error) { return n.auditor.Audit(ctx) }

// Rebuild replaces a node's state with the leader's.
func (n *Node) Rebuild(ctx context.Context, id string) error { return n.rebuilder.Rebuild(ctx, id) }

// Wall returns the wall-clock time reported to clients.
func (n *Node) Wall() time.Time { return n.clock.Wall() }

// RetiredBy returns the UUID of the cluster that has retired this node, or "".
func (n *Node) RetiredBy() string {
	if s := n.state.Identity().Successor; s != nil {
		return s.Cluster
	}
	return ""
}

// SetEvictor sets the evictor. It must be called before Start.
func (n *Node) SetEvictor(e Evictor) { n.proposer.Evictor = e }

// ReportMemory sets what this node reports to its peers about its memory.
func (n *Node) ReportMemory(own api.Memory) { n.peers.ReportMemory(own) }

// DiskCapacity returns Local().Disk.Capacity, and is cheap.
func (n *Node) DiskCapacity() int64 { return n.disk.Space().Capacity }

// ColdRoom returns Local().Disk.ColdRoom, and is cheap.
func (n *Node) ColdRoom() int64 { return n.disk.ColdRoom() }

// DiskLow reports whether the node's free space is below its reserve, or too little for a copy of the state that is
// about to be written. It is cheap.
func (n *Node) DiskLow() bool { return n.disk.Low() || n.reclaimer.Compacting() }

// MemoryLimits returns the limits that the other voters' memory imposes on writes.
func (n *Node) MemoryLimits() api.MemoryLimits { return n.peers.MemoryLimits() }

// ExpectedFootprint estimates how much memory this node will need once it has caught up: for the keyspace with no value
// cold, and for the search indexes.
func (n *Node) ExpectedFootprint() (keys, search int64) {
	return n.peers.Capacities.ExpectedFootprint()
}

// AbandonEntry is called before a deliberate exit, so that the next start does not take the exit for a crash caused by
// the log entry being applied.
func (n *Node) AbandonEntry() { n.watchdog.Abandon() }

// Ports returns the additional client addresses that a member has reported.
func (n *Node) Ports(id string) api.Ports {
	if id == n.cfg.NodeID {
		return n.cfg.Ports
	}
	return n.peers.Liveness.Status(id).Ports
}

// Changed returns a channel that is closed when the leader, the membership or a member's liveness
// may have changed. Call it before Leader and Members.
func (n *Node) Changed() <-chan struct{} { return n.state.Changed.C() }
