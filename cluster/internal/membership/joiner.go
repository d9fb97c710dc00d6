package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	// The delay between join attempts doubles from minJoinBackoff to maxJoinBackoff. It starts
	// short for nodes that are launched together.
	minJoinBackoff = 50 * time.Millisecond
	maxJoinBackoff = 500 * time.Millisecond
	// inviterTimeout is how long an invited node waits for its inviter to add it.
	inviterTimeout = 3 * time.Second
)

// Joiner requests admission to a cluster on behalf of this node.
type Joiner struct {
	State     *replica.State
	Tasks     *task.Group
	Log       *slog.Logger
	Trans     *transport.Transport
	Dir       *datadir.Dir
	JoinAddrs []string
	JoinToken string

	Lifecycle *Lifecycle
}

// Run retries the join list, or the seeds from an invitation, for as long as this node needs to be
// admitted.
func (j *Joiner) Run() {
	j.warnIfJoinIgnored()
	var c logadapter.Dedup
	invited, backoff := false, sleep.NewBackoff(minJoinBackoff, maxJoinBackoff)
	for j.Tasks.Ctx.Err() == nil {
		changed := j.State.Changed.C()
		id := j.State.Identity()
		switch {
		case !j.wantsToJoin(id):
			invited = id.State == datadir.Uninitialized
			select {
			case <-changed:
			case <-j.Tasks.Ctx.Done():
			}
		case invited && id.State == datadir.Joiner:
			invited = false
			sleep.For(j.Tasks.Ctx, inviterTimeout)
		default:
			j.attempt(id, &c)
			backoff.Wait(j.Tasks.Ctx)
		}
	}
}

// wantsToJoin reports whether this node should request admission: either it is configured to join,
// or it has accepted an invitation and not been added yet. A node that has received Raft traffic
// was already admitted and must not ask again, because it may have been removed since.
func (j *Joiner) wantsToJoin(id datadir.Identity) bool {
	switch id.State {
	case datadir.Uninitialized:
		return j.Lifecycle.shouldJoin(id)
	case datadir.Joiner:
		r := j.State.Raft.Load()
		return r != nil && r.HasNoState()
	}
	return false
}

// attempt tries each seed once. A final refusal is fatal.
func (j *Joiner) attempt(id datadir.Identity, c *logadapter.Dedup) {
	reasons, final := j.TrySeeds(id)
	now := j.State.Identity()
	switch {
	case reasons == "" || j.Tasks.Ctx.Err() != nil:
	case now.State != id.State || now.Cluster != id.Cluster || !j.wantsToJoin(now):
		// An invitation arrived in the meantime, so the responses are obsolete.
	case id.State == datadir.Joiner && j.cancelIfVoid(id):
	case final != nil:
		j.Tasks.Fail(final)
	case c.Due(reasons, time.Now()):
		j.Log.Warn("not admitted to a cluster yet; retrying", j.logAttrs(id, reasons)...)
	}
}

// TrySeeds asks each seed to admit this node. It returns "" on success, and otherwise the reason
// for each failure. The error is non-nil if a seed refused permanently.
func (j *Joiner) TrySeeds(id datadir.Identity) (reasons string, final error) {
	expect, err := api.ExpectedSize(j.JoinAddrs)
	if err != nil {
		return err.Error(), err
	}
	var all []string
	found := seedSurvey{me: id, addr: j.Trans.Addr(), expect: expect}
	for _, s := range resolveSeeds(j.Tasks.Ctx, j.Lifecycle.seeds(id)) {
		if s.err != nil {
			all = append(all, describeFailure(s.name, s.err))
		}
		answers := make([]*transport.Peer, len(s.ips))
		for i, ip := range s.ips {
			peer, err := j.requestJoin(id, s.dialAddr(ip))
			switch {
			case err == nil:
				j.Log.Info("joined", "by", s.dialAddr(ip))
				return "", nil
			case errors.Is(err, transport.ErrSelf):
				continue
			}
			answers[i] = &peer
			if refused := (*api.RefusedError)(nil); errors.As(err, &refused) && refused.Learner && (peer.Cluster == "" || peer.Cluster == id.UUID) {
				found.learners = append(found.learners, peer.ID)
			}
			all = append(all, describeFailure(s.dialAddr(ip), err))
			// A node that the invitation names may have left the cluster since, and then cannot refuse on its behalf.
			if left := id.State == datadir.Joiner && j.learned(id, s.name) && peer.Cluster != id.Cluster; !left {
				final = cmp.Or(finalRefusal(id, s.dialAddr(ip), err), final)
			}
		}
		found.add(s, answers)
	}
	if len(all) == 0 {
		all = append(all, "the join list contains only this node's own address")
	}
	if j.Lifecycle.Learner {
		return strings.Join(all, "; "), final
	}
	peers := found.bootstrapPeers()
	j.Lifecycle.Discovery.peers.Store(&peers)
	if reason := found.incompleteReason(); reason != "" && id.State == datadir.Uninitialized && len(id.Seeds) == 0 {
		all = append(all, reason)
	}
	return strings.Join(all, "; "), final
}

// learned reports whether this node knows addr only from an invitation or a member's call, and not from its join list.
func (j *Joiner) learned(id datadir.Identity, addr string) bool {
	return slices.Contains(id.Seeds, addr) && !slices.Contains(j.JoinAddrs, addr)
}

// finalRefusal returns a fatal error if err is a permanent refusal, and nil otherwise.
func finalRefusal(id datadir.Identity, seed string, err error) error {
	var refused *api.RefusedError
	if !errors.As(err, &refused) || !refused.Final {
		return nil
	}
	final := fmt.Errorf("%s rejected the join request: %s", seed, refused.Reason)
	if id.State == datadir.Joiner {
		return fmt.Errorf("%w (this node is already joining cluster %s; to join another, start it with a fresh --data-dir)", final, id.Cluster)
	}
	return final
}

// requestJoin requests admission from the node at addr and returns that node's identity.
func (j *Joiner) requestJoin(id datadir.Identity, addr string) (peer transport.Peer, err error) {
	ctx, cancel := context.WithTimeout(j.Tasks.Ctx, 3*replica.AdminTimeout)
	defer cancel()
	_, err = TopicJoin.Call(ctx, rpc.ByAddrInto(j.Trans, &peer), addr, api.JoinRequest{
		ID: j.State.ID, Raft: j.Trans.Addr(), Learner: id.Learner || j.Lifecycle.Learner, Token: j.JoinToken,
		Claimed: id.State == datadir.Uninitialized && j.learned(id, addr),
	})
	switch refused, ok := errors.AsType[*transport.HandshakeError](err); {
	case ok && refused.Reason == transport.RefusedUnproved:
		peer = transport.Peer{} // what it says of itself must not let this node bootstrap
	case ok && refused.Reason == transport.RefusedLogin && j.JoinToken != "": // not final, because the peer may lag
		err = api.Refusef("it requires a login, and the join token is unknown there, has expired or was used already")
	}
	return peer, err
}

// logAttrs returns the attributes of the "not admitted" warning. They include a hint for the
// operator, because there may be no peer left that could admit this node or cancel its pending
// join.
func (j *Joiner) logAttrs(id datadir.Identity, reasons string) []any {
	args := []any{"reason", reasons}
	switch {
	case id.State == datadir.Uninitialized && j.Lifecycle.Learner:
		args = append(args, "hint", "a learner only joins an existing cluster; make sure that the voters in --join are running")
	case id.State == datadir.Uninitialized && len(id.Seeds) == 0:
		args = append(args, "hint", "to join an existing cluster, make sure its members are running; to form a new cluster, give all nodes the same --join list, containing either every node's advertised address or the cluster size (expect=N), or start the first node without --join")
	case id.State == datadir.Uninitialized:
		args = append(args, "hint", "a cluster lists this node as a member, but this node has no data; to form a new cluster instead, stop that cluster's members, remove the data dir "+j.Dir.Path()+" (it holds no data), and restart this node")
	case id.State == datadir.Joiner:
		args = append(args, "cluster", id.Cluster, "invited-by", id.Inviter,
			"hint", "if that cluster does not exist, stop this node, remove its data dir "+j.Dir.Path()+" (it holds no data yet), and restart it")
	}
	return args
}

// describeFailure describes why a seed failed. The text is stable across attempts, so repeats can
// be suppressed.
func describeFailure(seed string, err error) string {
	var refused *api.RefusedError
	var handshake *transport.HandshakeError
	var op *net.OpError
	switch {
	case errors.As(err, &refused):
		return seed + " refused: " + refused.Reason
	case errors.As(err, &handshake):
		return handshake.Error()
	case errors.Is(err, api.ErrNoLeader):
		return seed + " has no leader"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return "cannot reach " + seed + ": timed out"
	case errors.As(err, &op): // omit the ports, which vary
		return "cannot reach " + seed + ": " + op.Err.Error()
	}
	return "cannot reach " + seed + ": " + err.Error()
}

// warnIfJoinIgnored warns if this node has bootstrapped its own cluster but --join names another.
// The node keeps serving its own.
func (j *Joiner) warnIfJoinIgnored() {
	id := j.State.Identity()
	if id.State != datadir.Bootstrapper || j.State.Machine.Promotion() != nil { // a promoted learner keeps its flags
		return
	}
	for _, seed := range seedAddresses(j.Tasks.Ctx, j.JoinAddrs) {
		ctx, cancel := context.WithTimeout(j.Tasks.Ctx, replica.RoundTimeout)
		peer, _, err := j.Trans.CallAddr(secret.ToOutsider(ctx), seed, rpc.KindHello, []byte("{}"))
		cancel()
		if err == nil && peer.Cluster != "" && peer.Cluster != id.Cluster {
			j.Log.Warn("--join has no effect: this node already has a cluster of its own; to join the other one, start it with an empty --data-dir and another --node-id",
				"cluster", id.Cluster, "seed", seed, "its-cluster", peer.Cluster)
		}
	}
}

// VoidRequest asks a node whether it can prove that a cluster will never be bootstrapped.
type VoidRequest struct{ Cluster string }

// cancelIfVoid cancels a pending join if a seed confirms that the cluster will never be
// bootstrapped. This happens when the inviter misses the response to its invitation and then joins
// another cluster.
func (j *Joiner) cancelIfVoid(id datadir.Identity) bool {
	for _, seed := range seedAddresses(j.Tasks.Ctx, j.Lifecycle.seeds(id)) {
		ctx, cancel := context.WithTimeout(j.Tasks.Ctx, replica.RoundTimeout)
		void, err := TopicVoid.Call(ctx, rpc.ByAddr(j.Trans), seed, VoidRequest{id.Cluster})
		cancel()
		if err != nil || !void {
			continue
		}
		if err := j.Lifecycle.CancelJoin(id.Cluster); err != nil {
			j.Tasks.Fail(fmt.Errorf("cannot cancel pending join: %w", err))
		}
		return true
	}
	return false
}
