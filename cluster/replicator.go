package cluster

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/fsm/system"
)

// The methods for other packages, and the part that does the work. server.Replicator
// documents most of them in full.

// Submit hands over proposals to be logged in this order.
func (n *Node) Submit(ps []api.Proposal) {
	if len(ps) > 0 && ps[0].Forward {
		n.relayer.forward(ps)
	} else {
		n.proposer.submit(ps)
	}
}

// Wait takes a command that may wait, outside of MULTI. p.Done is called exactly once:
//   - with the reply, once the command was served or refused;
//   - with neither reply nor error: it was taken back, and certainly took nothing;
//   - with an error, as for Submit.
//
// takeBack asks for its end. Any goroutine may call it, at any time and more than once.
func (n *Node) Wait(p api.Proposal) (takeBack func()) {
	p.Done = faults.HandOver(p.Commands[0].Args[0], p.Done)
	if p.Forward {
		return n.relayer.forwardWait(p)
	}
	return n.waits.begin(p)
}

// Tick returns once the logged clock has reached now.
func (n *Node) Tick(ctx context.Context, now int64) error { return n.reader.tick(ctx, now) }

// ReadBarrier returns, on the leader, once everything acknowledged before the call is
// applied here.
func (n *Node) ReadBarrier(ctx context.Context) (now int64, err error) {
	return n.reader.leaderBarrier(ctx)
}

// FollowerBarrier does the same on any node.
func (n *Node) FollowerBarrier(ctx context.Context) (now int64, err error) {
	return n.reader.followerBarrier(ctx)
}

// Freshness says how old this node's state is at most. If that is more than renew, a barrier begins
// for which nobody waits.
func (n *Node) Freshness(renew time.Duration) (api.Freshness, error) {
	return n.reader.freshness(renew)
}

// Used tells the leader that a client has used a key, for its choice of keys to evict.
func (n *Node) Used(db int, key []byte) { n.outbox.relayed.Used(db, key) }

// Forward runs a command on the leader. If this node cannot tell whether the leader ran
// it, the error is ErrUnknownOutcome.
func (n *Node) Forward(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	return n.forwarder.forward(ctx, c, args)
}

// OnForward sets the function that runs commands forwarded by other nodes. Call it before
// Start.
func (n *Node) OnForward(run func(context.Context, api.Caller, [][]byte) ([]byte, error)) {
	n.forwarder.run = run
}

// Publish sends messages to the clients of all nodes, in one order with all others.
func (n *Node) Publish(ctx context.Context, ms []api.Message) error {
	return n.publisher.hub.Publish(ctx, ms)
}

// Post does the same with one message, without waiting for anything.
func (n *Node) Post(m api.Message) { n.publisher.hub.Post(m) }

// Listen returns when this node gets all messages that are published from now on, or after a
// moment if there is no leader.
func (n *Node) Listen(ctx context.Context) { n.publisher.hub.Listen(ctx) }

// OnMessage sets the function that hands messages to this node's clients and sets Receivers,
// and the one that says whether anybody listens. They must not wait, nor call the Node.
// Call OnMessage before Start.
func (n *Node) OnMessage(deliver func([]api.Message), listening func() bool) {
	n.publisher.hub.Deliver, n.publisher.hub.Listening = deliver, listening
}

// Settled reports, on the leader, whether everything acknowledged before its term is
// applied here.
func (n *Node) Settled() bool { return n.leadership.settled() }

// Leader returns the leader with its announced addresses. self says whether it is this
// node; ok is false if no leader is known to be alive.
func (n *Node) Leader() (m system.Member, self, ok bool) { return n.leadership.leader() }

// Members returns all members with their roles, ordered by id.
func (n *Node) Members() []api.MemberStatus { return n.status.members() }

// Status returns everything this node knows. It asks the other nodes for their indexes.
func (n *Node) Status(ctx context.Context) api.Status { return n.status.report(ctx) }

// Holders returns, on the leader, how many other members have the log up to an index on
// their disks.
func (n *Node) Holders(index uint64) (int, error) { return n.holders.count(index) }

// AwaitHolders calls tell once that many have it, or once this node no longer leads.
func (n *Node) AwaitHolders(index uint64, want int, tell func()) (stop func()) {
	return n.holders.await(index, want, tell)
}

// AskHolders is Holders on any node. The leader answers once there are that many, or after a while.
func (n *Node) AskHolders(ctx context.Context, index uint64, want int) (int, error) {
	return n.holders.ask(ctx, holding{index, want})
}

// Join adds a node for an operator.
func (n *Node) Join(ctx context.Context, r api.JoinRequest) error { return n.members.join(ctx, r) }

// Leave removes a node; "" means this one. It refuses if the remaining voters have no quorum.
func (n *Node) Leave(ctx context.Context, id string) error {
	return n.members.leave(ctx, leaveRequest{ID: id})
}

// ForceLeave is Leave without the quorum check.
func (n *Node) ForceLeave(ctx context.Context, id string) error {
	return n.members.leave(ctx, leaveRequest{ID: id, Force: true})
}

// SafeToStop returns nil if the cluster keeps its quorum when this node stops now. Otherwise it
// returns an *api.RefusedError. That is Final if there is no point in waiting: the cluster has too few
// voters to tolerate any stop, or has no quorum even with this node.
func (n *Node) SafeToStop(ctx context.Context) error { return n.members.guard.safeToStop(ctx) }

// ProbeMembers opens a new connection to each other member with the given TLS configuration, and
// returns the results by node id.
func (n *Node) ProbeMembers(ctx context.Context, secure func(host string) *tls.Config) map[string]error {
	var ids []string
	for _, m := range n.status.members() {
		if m.ID != n.cfg.NodeID {
			ids = append(ids, m.ID)
		}
	}
	return n.probe(ctx, ids, secure)
}

// Transfer hands leadership to another voter; "" means the fittest.
func (n *Node) Transfer(ctx context.Context, id string) error { return n.transfers.transfer(ctx, id) }

// HandOver hands leadership to another voter, if this node leads and there is another
// voter; led says whether that was so. Commands that arrive meanwhile wait, and are
// redirected afterwards.
func (n *Node) HandOver(ctx context.Context) (led bool, err error) { return n.transfers.handOver(ctx) }

// TakeLeave tells the other members that somebody is stopping this node, so that they do
// not log a warning. It does not wait long for members that do not answer.
func (n *Node) TakeLeave(ctx context.Context) { n.peers.takeLeave(ctx) }

// CreateToken makes a join token. Only its hash leaves this node.
func (n *Node) CreateToken(ctx context.Context, ttl time.Duration) (string, error) {
	return n.tokens.create(ctx, ttl)
}

// Tokens returns the join tokens' hashes and expiry times, and whether a token is required.
func (n *Node) Tokens(ctx context.Context) (open []system.Token, required bool, err error) {
	return n.tokens.list(ctx)
}

// DropTokens removes all join tokens, so that nodes need none to join.
func (n *Node) DropTokens(ctx context.Context) error { return n.tokens.drop(ctx) }

// Snapshot writes a snapshot now and removes all log entries that it covers.
func (n *Node) Snapshot(ctx context.Context) error {
	n.snapshotter.awaited.Add(1)
	defer n.snapshotter.awaited.Add(-1)
	return n.snapshotter.write(ctx, 0)
}

// LastSnapshot returns when the last snapshot was finished, in Unix seconds.
func (n *Node) LastSnapshot() int64 { return n.snapshotter.recent.at.Load() }

// Local returns what this node knows about itself without asking others.
func (n *Node) Local() api.Local { return n.status.local() }

// SlowEntry reports whether this node is stuck in a log entry. It never waits.
func (n *Node) SlowEntry() api.SlowEntry { return n.watchdog.Slow() }

// Audit compares the states of all members at the same place in the log.
func (n *Node) Audit(ctx context.Context) (api.AuditReport, error) { return n.audits.run(ctx) }

// Rebuild replaces a node's state with the leader's.
func (n *Node) Rebuild(ctx context.Context, id string) error { return n.rebuilds.rebuild(ctx, id) }

// Wall returns the time that clients get.
func (n *Node) Wall() time.Time { return n.clock.Wall() }
