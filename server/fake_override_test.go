package server

import (
	"context"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/session"
)

// overridable is a fake whose methods below can be replaced while the server's background tasks use it.
type overridable struct {
	*fake
	override atomic.Pointer[session.Replicator]
}

// setReplicator sends the methods of overridable to rep.
func (s *testServer) setReplicator(rep session.Replicator) {
	s.shared.Replicator.(*overridable).override.Store(&rep)
}

func (o *overridable) current() session.Replicator {
	if rep := o.override.Load(); rep != nil {
		return *rep
	}
	return o.fake
}

func (o *overridable) FollowerBarrier(ctx context.Context) (int64, error) {
	return o.current().FollowerBarrier(ctx)
}

func (o *overridable) Forward(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	return o.current().Forward(ctx, c, args)
}

func (o *overridable) ReadBarrier(ctx context.Context) (int64, error) {
	return o.current().ReadBarrier(ctx)
}

func (o *overridable) EntrySize() int { return o.current().EntrySize() }

func (o *overridable) Settled() bool { return o.current().Settled() }

func (o *overridable) Submit(ps []api.Proposal) { o.current().Submit(ps) }

func (o *overridable) Wait(p api.Proposal) (cancel func()) { return o.current().Wait(p) }
