//go:build linux

package peers

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/tests/support/ports"
)

// RedisRaftCluster is three servers of Redis 7.2 with the RedisRaft module.
type RedisRaftCluster struct {
	processes
	addrs []string
}

// StartRedisRaft starts a cluster with the module opts.Module. All settings that bear on speed are the defaults, so it
// syncs every write and confirms every read with a quorum.
func StartRedisRaft(ctx context.Context, opts Options) (*RedisRaftCluster, error) {
	r := &RedisRaftCluster{processes: processes{name: RedisRaft, opts: opts}}
	return started(r, r.start(ctx))
}

func (r *RedisRaftCluster) start(ctx context.Context) error {
	const size = 3
	binary, err := Find(RedisRaft)
	if err != nil {
		return err
	}
	for i := range size {
		addr, err := ports.Find()
		if err != nil {
			return err
		}
		n, data, err := r.add(fmt.Sprint("redisraft", i+1))
		if err != nil {
			return err
		}
		host, port, _ := strings.Cut(addr, ":")
		n.args = []string{binary, "--bind", host, "--port", port, "--dir", data, "--loadmodule", r.opts.Module, "--raft.addr", addr}
		if err := r.launch(n); err != nil {
			return err
		}
		join := []any{"RAFT.CLUSTER", "INIT"}
		if r.addrs = append(r.addrs, addr); i > 0 {
			join = []any{"RAFT.CLUSTER", "JOIN", r.addrs[0]}
		}
		if err := r.await(ctx, startTimeout, func() error { return r.do(ctx, addr, join...).Err() }); err != nil {
			return err
		}
	}
	return r.Steady(ctx)
}

// Size returns the number of nodes.
func (r *RedisRaftCluster) Size() int { return len(r.addrs) }

// Leader waits until all nodes are voters and one of them leads, and returns its index.
func (r *RedisRaftCluster) Leader(ctx context.Context) (leader int, err error) {
	err = r.await(ctx, startTimeout, func() error {
		leader = -1
		for i, addr := range r.addrs {
			info, err := r.do(ctx, addr, "INFO", "raft").Text()
			switch {
			case err != nil:
				return err
			case !strings.Contains(info, fmt.Sprint("raft_num_voting_nodes:", len(r.addrs))):
				return errors.New("not all nodes are voters")
			case strings.Contains(info, "raft_role:leader"):
				leader = i
			}
		}
		if leader < 0 {
			return errors.New("no leader")
		}
		return nil
	})
	return leader, err
}

// Addr returns the leader's address.
func (r *RedisRaftCluster) Addr(ctx context.Context) (string, error) {
	leader, err := r.Leader(ctx)
	if err != nil {
		return "", err
	}
	return r.addrs[leader], nil
}

// Steady waits until the leader commits a write.
func (r *RedisRaftCluster) Steady(ctx context.Context) error {
	return r.await(ctx, 2*startTimeout, func() error {
		addr, err := r.Addr(ctx)
		if err != nil {
			return err
		}
		return r.do(ctx, addr, "SET", "probe", "1").Err()
	})
}

// Settled waits until no node writes a snapshot.
func (r *RedisRaftCluster) Settled(ctx context.Context) error {
	return r.awaitInfoWithout(ctx, r.addrs, "raft", []string{"raft_snapshot_in_progress:yes"})
}
