package session

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// Replicator is what requests need from the other nodes. *cluster.Node is one; tests use
// one in memory.
type Replicator interface {
	// Submit takes proposals, to be logged in this order, and returns at once. Every
	// proposal's Done is called exactly once. If one is refused, all later ones in the
	// same slice are refused, too. If no leader is known, they wait up to the leader-wait
	// and then get ErrNoLeader. With Forward another node logs them.
	Submit(ps []api.Proposal)
	// Wait takes a command that may wait, outside of MULTI. Done is called exactly once:
	//   - with the reply, once the command was served or refused;
	//   - with neither reply nor error: it was taken back, and certainly took nothing;
	//   - with an error, as for Submit.
	// takeBack asks for its end. Any goroutine may call it, at any time and more than once.
	// No entry that is made afterwards serves the command; with Forward, none after the leader has
	// heard of it. The arguments must stay valid.
	Wait(p api.Proposal) (takeBack func())
	// ReadBarrier returns once everything acknowledged before the call is applied
	// here, with the leader's clock in Unix milliseconds. It works on the leader
	// only (otherwise *api.NotLeaderError, or api.ErrNoLeader after the leader-wait).
	ReadBarrier(ctx context.Context) (now int64, err error)
	// Settled says, on the leader, whether everything is applied here that was acknowledged
	// before it became leader. A ReadBarrier waits for that. It is cheap.
	Settled() bool
	// FollowerBarrier does the same on any node: it asks the leader for a read
	// index and waits until it is applied here. With an older leader, now is the logged clock.
	FollowerBarrier(ctx context.Context) (now int64, err error)
	// Freshness says, without waiting, how old this node's state is at most. If that is more than
	// renew, a barrier begins in the background. The error says why the node answers no reads.
	Freshness(renew time.Duration) (api.Freshness, error)
	// Used tells the leader that a client has used a key here, for its choice of keys to evict.
	Used(db int, key []byte)
	// Tick returns once the logged clock has reached now, or the leader has changed.
	Tick(ctx context.Context, now int64) error
	// Forward runs a command on the leader for a connection of this node and
	// returns the reply in RESP form. On the leader itself it runs it here.
	Forward(ctx context.Context, c api.Caller, args [][]byte) (reply []byte, err error)
	// Publish sends messages to the clients of all nodes, in one order with all others, and one
	// right behind the other. It returns once this node's clients have them, and sets
	// Receivers. After an error they were certainly not sent.
	Publish(ctx context.Context, ms []api.Message) error
	// Post does the same with one message, without waiting for anything.
	Post(m api.Message)
	// Listen returns when this node gets all messages that are published from now on, or after a
	// moment if there is no leader. It comes after somebody has subscribed.
	Listen(ctx context.Context)
	// Leader returns the leader's announced addresses; ok is false if none is known.
	// self says whether it is this node.
	Leader() (m system.Member, self, ok bool)
	// Members returns all members with their roles, and whether they are alive,
	// ordered by id; cheap and local, without Reachable, MatchIndex, Lag and
	// LastContactMS.
	Members() []api.MemberStatus
}
