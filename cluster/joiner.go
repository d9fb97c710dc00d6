package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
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

// joiner requests admission to a cluster on behalf of this node.
type joiner struct {
	state     *core
	tasks     *taskGroup
	log       *slog.Logger
	trans     *transport.Transport
	dir       *datadir.Dir
	joinAddrs []string
	joinToken string

	lifecycle *lifecycle
}

// run retries the join list, or the seeds from an invitation, for as long as this node needs to be
// admitted.
func (j *joiner) run() {
	j.warnOfForeignSeeds()
	var c logadapter.Complaint
	invited, wait := false, minJoinBackoff
	for j.tasks.ctx.Err() == nil {
		changed := j.state.changed.C()
		id := j.state.identity()
		switch {
		case !j.wantsToJoin(id):
			invited = id.State == datadir.Pristine
			select {
			case <-changed:
			case <-j.tasks.ctx.Done():
			}
		case invited && id.State == datadir.Pledged:
			invited = false
			sleep(j.tasks.ctx, inviterTimeout)
		default:
			j.attempt(id, &c)
			sleep(j.tasks.ctx, wait)
			wait = min(2*wait, maxJoinBackoff)
		}
	}
}

// wantsToJoin reports whether this node should request admission: it is configured to join, or has
// accepted an invitation and not been added yet. A node that Raft has contacted was admitted once
// and must not ask again, because it may have been removed since.
func (j *joiner) wantsToJoin(id datadir.Identity) bool {
	switch id.State {
	case datadir.Pristine:
		return j.lifecycle.shouldJoin(id)
	case datadir.Pledged:
		r := j.state.raft.Load()
		return r != nil && r.untouched()
	}
	return false
}

// attempt tries each seed once. A final refusal is fatal.
func (j *joiner) attempt(id datadir.Identity, c *logadapter.Complaint) {
	reasons, final := j.trySeeds(id)
	now := j.state.identity()
	switch {
	case reasons == "" || j.tasks.ctx.Err() != nil:
	case now.State != id.State || now.Cluster != id.Cluster || !j.wantsToJoin(now):
		// An invitation arrived in the meantime, so the responses are obsolete.
	case id.State == datadir.Pledged && j.releaseIfVoid(id):
	case final != nil:
		j.tasks.fail(final)
	case c.Due(reasons, time.Now()):
		j.log.Warn("not admitted to a cluster yet; keeps trying", j.logAttrs(id, reasons)...)
	}
}

// trySeeds returns "" if a seed admitted this node, and otherwise the reason for each failure.
// final is set if a seed refused permanently.
func (j *joiner) trySeeds(id datadir.Identity) (reasons string, final error) {
	expect, err := api.Expected(j.joinAddrs)
	if err != nil {
		return err.Error(), err
	}
	var all []string
	found := seedSurvey{me: id, addr: j.trans.Addr(), expect: expect}
	for _, s := range resolveSeeds(j.tasks.ctx, j.lifecycle.seeds(id)) {
		if s.err != nil {
			all = append(all, describeFailure(s.name, s.err))
		}
		answers := make([]*transport.Peer, len(s.ips))
		for i, ip := range s.ips {
			peer, err := j.requestJoin(id, s.dialAddr(ip))
			switch {
			case err == nil:
				j.log.Info("joined", "by", s.dialAddr(ip))
				return "", nil
			case errors.Is(err, transport.ErrSelf):
				continue
			}
			answers[i] = &peer
			all = append(all, describeFailure(s.dialAddr(ip), err))
			final = cmp.Or(finalRefusal(id, s.dialAddr(ip), err), final)
		}
		found.add(s, answers)
	}
	peers := found.bootstrapPeers()
	j.lifecycle.discovery.peers.Store(&peers)
	if len(all) == 0 {
		all = append(all, "the list has only this node's own address")
	}
	if doubt := found.incomplete(); doubt != "" && id.State == datadir.Pristine && len(id.Seeds) == 0 {
		all = append(all, doubt)
	}
	return strings.Join(all, "; "), final
}

// finalRefusal returns a fatal error if err is a permanent refusal, and nil otherwise.
func finalRefusal(id datadir.Identity, seed string, err error) error {
	var refused *api.RefusedError
	if !errors.As(err, &refused) || !refused.Final {
		return nil
	}
	final := fmt.Errorf("%s does not admit this node: %s", seed, refused.Reason)
	if id.State == datadir.Pledged {
		return fmt.Errorf("%w (this node has pledged itself to cluster %s; to join another, start it with a fresh --data-dir)", final, id.Cluster)
	}
	return final
}

// requestJoin requests admission from the node at addr and returns that node's identity.
func (j *joiner) requestJoin(id datadir.Identity, addr string) (transport.Peer, error) {
	ctx, cancel := context.WithTimeout(j.tasks.ctx, 3*adminTimeout)
	defer cancel()
	text, err := json.Marshal(api.JoinRequest{ID: j.state.id, Raft: j.trans.Addr(), Learner: id.Learner, Token: j.joinToken})
	if err != nil {
		return transport.Peer{}, err
	}
	peer, text, err := j.trans.CallAddr(ctx, addr, kindJoin, text)
	if err != nil {
		return peer, err
	}
	return peer, decodeResponse(text, nil)
}

// logAttrs returns the attributes of the "not admitted" warning. They include a remedy, because
// there may be no node left that could admit or release this one.
func (j *joiner) logAttrs(id datadir.Identity, reasons string) []any {
	args := []any{"reason", reasons}
	switch {
	case id.State == datadir.Pristine && len(id.Seeds) == 0:
		args = append(args, "hint", "to join an existing cluster, make sure that its members run; to form a new one, start all nodes with the same --join, which has the address of each as that node advertises it or says how many they are (expect=N), or start one of them without --join the first time")
	case id.State == datadir.Pristine:
		args = append(args, "hint", "members of a cluster take this node for one of theirs, but it has no data; to form a new cluster, stop them, remove this node's data dir "+j.dir.Path()+", which holds nothing, and start it again")
	case id.State == datadir.Pledged:
		args = append(args, "cluster", id.Cluster, "invited-by", id.Inviter,
			"hint", "if that cluster does not exist, stop this node, remove its data dir "+j.dir.Path()+", which holds nothing yet, and start it again")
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
		return seed + " refuses: " + refused.Reason
	case errors.As(err, &handshake):
		return handshake.Error()
	case errors.Is(err, api.ErrNoLeader):
		return seed + " knows no leader"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return "cannot reach " + seed + ": no answer in time"
	case errors.As(err, &op): // omit the ports, which vary
		return "cannot reach " + seed + ": " + op.Err.Error()
	}
	return "cannot reach " + seed + ": " + err.Error()
}

// warnOfForeignSeeds warns if this node has bootstrapped its own cluster but --join names another.
// The node keeps serving its own.
func (j *joiner) warnOfForeignSeeds() {
	id := j.state.identity()
	if id.State != datadir.Founded {
		return
	}
	for _, seed := range seedAddresses(j.tasks.ctx, j.joinAddrs) {
		ctx, cancel := context.WithTimeout(j.tasks.ctx, roundTimeout)
		peer, _, err := j.trans.CallAddr(ctx, seed, kindHello, []byte("{}"))
		cancel()
		if err == nil && peer.Cluster != "" && peer.Cluster != id.Cluster {
			j.log.Warn("--join has no effect: this node already has a cluster of its own; to join the other one, start it with an empty --data-dir and another --node-id",
				"cluster", id.Cluster, "seed", seed, "its-cluster", peer.Cluster)
		}
	}
}

// voidRequest asks a node whether it can prove that a cluster will never be bootstrapped.
type voidRequest struct{ Cluster string }

// releaseIfVoid cancels a pending join if a seed proves that the cluster will never be
// bootstrapped. This happens when the inviter misses the response to its invitation and then joins
// another cluster.
func (j *joiner) releaseIfVoid(id datadir.Identity) bool {
	for _, seed := range seedAddresses(j.tasks.ctx, j.lifecycle.seeds(id)) {
		ctx, cancel := context.WithTimeout(j.tasks.ctx, roundTimeout)
		var void bool
		err := callAddr(ctx, j.trans, seed, request{kind: kindVoid, body: voidRequest{id.Cluster}, result: &void})
		cancel()
		if err != nil || !void {
			continue
		}
		if err := j.lifecycle.release(id.Cluster); err != nil {
			j.tasks.fail(fmt.Errorf("take back a void pledge: %w", err))
		}
		return true
	}
	return false
}
