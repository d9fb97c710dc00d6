package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/read"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/shard/groups"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/system"
)

// newCoordinator connects a groups.Coordinator to the node's log and transport.
func (n *Node) newCoordinator() *groups.Coordinator {
	c := groups.New(groups.Config{
		Replica: groupReplica{n.leadership, n.proposer, n.reader, n.status}, Upgrader: n.upgrader, Secrets: n.distributor,
		Machine: n.machine, Log: n.log, LeaderWait: n.cfg.LeaderWait, Name: n.cfg.Group, Home: n.cfg.Home,
		CheckAuthor:   n.state.CheckAuthor,
		AwaitsArchive: n.cfg.AwaitsArchive,
		Send: func(ctx context.Context, addr string, message []byte) ([]byte, error) {
			response, err := n.trans.CallGroup(ctx, addr, rpc.KindGroup, message)
			if errors.Is(err, transport.ErrNotSent) {
				err = fmt.Errorf("%w: %v", api.ErrNotSent, err)
			}
			return response, err
		},
	})
	n.trans.HandleGroups(rpc.KindGroup, func(ctx context.Context, _ transport.Peer, message []byte) ([]byte, error) {
		return c.Serve(ctx, message), nil
	})
	c.HandleTokens(n.tokens.HandleGroup)
	n.tokens.AskGroup = c.AskTokens
	return c
}

// groupReplica implements groups.Replica.
type groupReplica struct {
	*leadership.Tracker
	proposer *write.Proposer
	reader   *read.Reader
	status   *statusReporter
}

func (r groupReplica) Members() []api.MemberStatus { return r.status.members() }
func (r groupReplica) DiskFull() bool              { return r.Disk.RejectsWrites() }
func (r groupReplica) Changed() <-chan struct{}    { return r.State.Changed.C() }

func (r groupReplica) Propose(ctx context.Context, cmd api.Command) error {
	return r.proposer.ProposeSystem(ctx, cmd)
}

func (r groupReplica) Barrier(ctx context.Context) error {
	_, err := r.reader.LeaderBarrier(ctx)
	return err
}

func (r groupReplica) Clocks() (now, wall int64) {
	b := r.proposer.NewBatch(nil)
	return b.Now, b.Now + b.WallOffset
}

func (r groupReplica) Headroom() groups.Headroom {
	e := r.proposer.Evictor
	switch {
	case r.Disk.RejectsWrites():
		return groups.Headroom{}
	case e == nil:
		return groups.Headroom{Limit: math.MaxInt64, Memory: math.MaxInt64}
	}
	policy := e.Policy()
	return groups.Headroom{
		Limit: e.Headroom(), Memory: e.Room(), Spills: e.Spills(), Evicts: policy != system.NoEviction, EvictsAny: strings.HasPrefix(policy, "allkeys-"),
	}
}
