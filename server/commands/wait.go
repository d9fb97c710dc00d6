package commands

import (
	"context"
	"math"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/block"
)

// Every acknowledged write is already durable on a quorum. WAIT and WAITAOF can wait for more nodes
// than that.

func waitCommands() []command { return []command{declWait, declWaitAOF} }

var declWait = command{
	Command: spec.Command{
		Name: "WAIT", Syntax: "numreplicas timeout", Group: spec.Generic, Flags: spec.NoScript,
		Categories: spec.CatConnection, NoGroupCategory: true,
		Tips: []string{"request_policy:all_shards", "response_policy:agg_min"}, Since: "3.0.0", Cost: "O(1)",
		Summary: "Waits until numreplicas other nodes have this connection's last write on disk, and returns how many do.",
	},
	run: cmdWait,
}

var declWaitAOF = command{
	Command: spec.Command{
		Name: "WAITAOF", Syntax: "numlocal numreplicas timeout", Group: spec.Generic, Flags: spec.NoScript,
		Categories: spec.CatConnection, NoGroupCategory: true,
		Tips: []string{"request_policy:all_shards", "response_policy:agg_min"}, Since: "7.2.0", Cost: "O(1)",
		Summary: "Like WAIT. The reply begins with 1, because this node has every acknowledged write on its disk.",
	},
	run: cmdWaitAOF,
}

const (
	errTimeoutInteger  resp.Error = "ERR timeout is not an integer or out of range"
	errWaitOnFollower  resp.Error = "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated."
	errWaitAOFFollower resp.Error = "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated."
	errNumLocal        resp.Error = "ERR value is out of range, value must between 0 and 1"
	errNotPositive     resp.Error = "ERR value is out of range, must be positive"
)

func cmdWait(s caller, args [][]byte, w *resp.Writer) error {
	if s.mustRedirect() {
		return errWaitOnFollower
	}
	want, ok := decimal.ParseInt(args[1])
	if !ok {
		return resp.ErrNotInteger
	}
	timeout, err := s.waitTimeout(args[2])
	if err != nil {
		return err
	}
	n, reply, err := s.awaitReplicas(want, timeout)
	if reply {
		w.Int(int64(n))
	}
	return err
}

func cmdWaitAOF(s caller, args [][]byte, w *resp.Writer) error {
	local, ok := decimal.ParseInt(args[1])
	switch {
	case !ok:
		return resp.ErrNotInteger
	case local < 0 || local > 1:
		return errNumLocal
	}
	want, ok := decimal.ParseInt(args[2])
	if !ok || want < 0 {
		return errNotPositive
	}
	timeout, err := s.waitTimeout(args[3])
	switch {
	case err != nil:
		return err
	case s.mustRedirect():
		return errWaitAOFFollower
	}
	n, reply, err := s.awaitReplicas(want, timeout)
	if reply {
		w.Array(2)
		w.Int(1)
		w.Int(int64(n))
	}
	return err
}

// mustRedirect reports whether another node is the leader and this client's writes are not
// forwarded to it.
func (s caller) mustRedirect() bool {
	_, self, known := s.shared.Replicator.Leader()
	return known && !self && !s.ForwardsWrites()
}

// waitTimeout parses a timeout in milliseconds. As in Redis, the deadline must fit in 64 bits.
func (s caller) waitTimeout(arg []byte) (time.Duration, error) {
	ms, ok := decimal.ParseInt(arg)
	switch {
	case !ok:
		return 0, errTimeoutInteger
	case ms < 0:
		return 0, resp.ErrTimeoutBelow0
	case ms > block.MaxTimeout(s.shared.Now()):
		return 0, resp.ErrTimeoutRange
	}
	return block.Timeout(ms), nil
}

// awaitReplicas waits until at least want other nodes have synced the connection's last write, and
// returns how many have. Inside EXEC it does not wait. If this node loses leadership, reply is
// false and the connection is closed, as for any blocked client.
func (s caller) awaitReplicas(want int64, timeout time.Duration) (n int, reply bool, err error) {
	index := s.LastWrite()
	if s.ForwardsWrites() {
		return s.awaitReplicasViaLeader(index, int(min(want, math.MaxInt32)), timeout)
	}
	if n, err = s.srv.durability.ReplicaAcks(index); err != nil {
		return 0, false, err
	}
	if int64(n) >= want || s.InExec() {
		return n, true, nil
	}
	if s.AwaitEvent(timeout, func(served func()) (stop func()) {
		return s.srv.durability.AwaitReplicaAcks(index, int(want), served)
	}) == block.Unblocked {
		return 0, false, block.ErrUnblocked
	}
	if n, err = s.srv.durability.ReplicaAcks(index); err != nil {
		s.Quit()
		return 0, false, nil
	}
	return n, true, nil
}

// awaitReplicasViaLeader is like awaitReplicas but works on any node and survives leader changes.
func (s caller) awaitReplicasViaLeader(index uint64, want int, timeout time.Duration) (n int, reply bool, err error) {
	if n, err = s.srv.durability.QueryReplicaAcks(s.Context(), index, 0); err != nil || n >= want || s.InExec() {
		return n, err == nil, err
	}
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	if s.AwaitEvent(timeout, func(served func()) (stop func()) {
		go func() {
			defer served()
			for ctx.Err() == nil { // a canceled query may still succeed, with the current count
				if n, err := s.srv.durability.QueryReplicaAcks(ctx, index, want); err != nil || n >= want {
					return
				}
			}
		}()
		return cancel
	}) == block.Unblocked {
		return 0, false, block.ErrUnblocked
	}
	n, err = s.srv.durability.QueryReplicaAcks(s.Context(), index, 0)
	return n, err == nil, err
}
