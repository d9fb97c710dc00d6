//go:build linux

package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/internal/delay"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// Raft is a cluster of RaftKV with its default flags.
type Raft struct {
	processes
	addrs  []addresses
	relays []net.Listener
}

// addresses of one node.
type addresses struct{ raft, resp, http string }

// clusterSize is how many nodes the clusters have.
const clusterSize = 3

// StartRaftKV starts the nodes and waits until all of them vote.
func StartRaftKV(ctx context.Context, opts Options) (*Raft, error) {
	r := &Raft{processes: processes{name: RaftKV, opts: opts}}
	return started(r, r.start(ctx))
}

func (r *Raft) start(ctx context.Context) error {
	if err := r.encrypt(); err != nil {
		return err
	}
	for i := range cmp.Or(r.opts.Nodes, clusterSize) {
		if err := r.prepare(fmt.Sprintf("node%d", i+1)); err != nil {
			return err
		}
	}
	first, others := r.nodes[0], r.nodes[1:]
	if err := r.launch(first); err != nil {
		return err
	}
	if err := proc.Poll(startTimeout, func() error { return r.ready(ctx, 0) }); err != nil {
		return fmt.Errorf("%s: %w: %s", first.Name, err, first.LogTail(3))
	}
	for _, n := range others {
		if err := r.launch(n); err != nil {
			return err
		}
	}
	return r.await(ctx, startTimeout, func() error { return r.checkHealthy(ctx) })
}

// prepare configures a node. Every node but the first joins through the first.
func (r *Raft) prepare(name string) (err error) {
	var a addresses
	for _, addr := range []*string{&a.raft, &a.resp, &a.http} {
		if *addr, err = ports.Find(); err != nil {
			return err
		}
	}
	n, data, err := r.add(name)
	if err != nil {
		return err
	}
	n.args = []string{
		r.opts.Binary, "--node-id", name, "--data-dir", data,
		"--raft-addr", a.raft, "--resp-addr", a.resp, "--http-addr", a.http,
	}
	n.args = slices.Concat(r.opts.Wrapper, n.args, proc.StoreFlags(), r.opts.Flags)
	if r.opts.Certs != nil {
		n.args = append(n.args, r.opts.Certs.flags(name)...)
	}
	if r.opts.Relayed {
		relay, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		go delay.Serve(relay, a.raft, r.opts.RoundTrip)
		r.relays = append(r.relays, relay)
		n.args = append(n.args, "--raft-advertise", relay.Addr().String())
	}
	if len(r.addrs) > 0 {
		n.args = append(n.args, "--join", r.addrs[0].raft)
	}
	n.env = proc.Environ()
	if r.opts.DiskRate > 0 {
		n.env = append(n.env, "RAFTKV_DISK_RATE="+strconv.Itoa(r.opts.DiskRate))
	}
	r.addrs = append(r.addrs, a)
	return nil
}

// Close stops the nodes and their relays.
func (r *Raft) Close() {
	r.processes.Close()
	for _, relay := range r.relays {
		relay.Close()
	}
}

// Size returns the number of nodes.
func (r *Raft) Size() int { return len(r.nodes) }

// Addrs returns the RESP addresses of all nodes.
func (r *Raft) Addrs() (addrs []string) {
	for _, a := range r.addrs {
		addrs = append(addrs, a.resp)
	}
	return addrs
}

// Addr returns the leader's address.
func (r *Raft) Addr(ctx context.Context) (string, error) {
	leader, err := r.Leader(ctx)
	if err != nil {
		return "", err
	}
	return r.addrs[leader].resp, nil
}

// Leader waits for a leader and returns its index. If several nodes claim leadership in
// RAFT.STATUS, the highest term wins.
func (r *Raft) Leader(ctx context.Context) (leader int, err error) {
	err = proc.Poll(startTimeout, func() error {
		var term int64 = -1
		for i, n := range r.nodes {
			if !n.Running() {
				continue
			}
			if s, err := r.status(ctx, i); err == nil && s.Role == "leader" && s.Term > term {
				leader, term = i, s.Term
			}
		}
		if term < 0 {
			return errors.New("raftkv: no leader")
		}
		return r.ready(ctx, leader)
	})
	return leader, err
}

// Restart restarts a node and waits until it is serving and has applied the leader's current commit
// index.
func (r *Raft) Restart(ctx context.Context, node int) error {
	if err := r.Launch(node); err != nil {
		return err
	}
	return r.AwaitHealthy(ctx)
}

// AwaitHealthy waits until all nodes are voters, are serving, and have applied the leader's current
// commit index.
func (r *Raft) AwaitHealthy(ctx context.Context) error {
	s, err := r.leaderStatus(ctx)
	if err != nil {
		return err
	}
	return r.await(ctx, 2*startTimeout, func() error {
		for i, n := range r.nodes {
			own, err := r.status(ctx, i)
			if err != nil {
				return err
			}
			if own.AppliedIndex < s.CommitIndex {
				return fmt.Errorf("%s has applied %d of %d", n.Name, own.AppliedIndex, s.CommitIndex)
			}
		}
		return r.checkHealthy(ctx)
	})
}

// Steady waits until all nodes have applied a new write in the leader's term. After a pause, this
// proves that any election is over.
func (r *Raft) Steady(ctx context.Context) error {
	return r.await(ctx, 2*startTimeout, func() error {
		leader, err := r.Leader(ctx)
		if err != nil {
			return err
		}
		if err := r.do(ctx, r.addrs[leader].resp, "SET", "probe", "1").Err(); err != nil {
			return err
		}
		s, err := r.status(ctx, leader)
		if err != nil {
			return err
		}
		return proc.Poll(time.Second, func() error {
			for i, n := range r.nodes {
				own, err := r.status(ctx, i)
				if err != nil {
					return err
				}
				if own.Term != s.Term || own.AppliedIndex < s.CommitIndex || (own.Role == "leader") != (i == leader) {
					return fmt.Errorf("%s is %s in term %d, and has applied %d of %d", n.Name, own.Role, own.Term, own.AppliedIndex, s.CommitIndex)
				}
			}
			return nil
		})
	})
}

// Snapshot makes the leader write a snapshot of its state.
func (r *Raft) Snapshot(ctx context.Context) error {
	leader, err := r.Leader(ctx)
	if err != nil {
		return err
	}
	return r.SnapshotOf(ctx, leader)
}

// SnapshotOf makes a node write a snapshot of its state.
func (r *Raft) SnapshotOf(ctx context.Context, node int) error {
	return r.do(ctx, r.addrs[node].resp, "RAFT.SNAPSHOT").Err()
}

// SendSnapshot makes the leader send a snapshot to a running follower, and waits until the follower
// has installed it. The follower is paused until the leader has compacted the entries it lacks.
func (r *Raft) SendSnapshot(ctx context.Context, follower int) error {
	const entries, trailing = 5000, 4096 // a snapshot leaves at most the trailing entries in the log
	leader, err := r.Leader(ctx)
	if err != nil {
		return err
	}
	r.Signal(follower, syscall.SIGSTOP)
	defer r.Signal(follower, syscall.SIGCONT)
	probe := load.NewProbe(r.addrs[leader].resp)
	defer probe.Close()
	for range entries {
		if err := probe.Write(ctx); err != nil {
			return err
		}
	}
	if err := r.SnapshotOf(ctx, leader); err != nil {
		return err
	}
	sent, err := r.status(ctx, leader)
	if err != nil {
		return err
	}
	// The leader keeps the entries for some seconds, in case the follower returns.
	if err := r.awaitCompacted(ctx, leader, sent.SnapshotIndex-trailing); err != nil {
		return err
	}
	r.Signal(follower, syscall.SIGCONT)
	return r.await(ctx, commandTimeout, func() error {
		own, err := r.status(ctx, follower)
		if err == nil && (own.AppliedIndex < sent.CommitIndex || own.SnapshotIndex < sent.SnapshotIndex) {
			err = fmt.Errorf("the follower has applied %d of %d, and has snapshot %d of %d",
				own.AppliedIndex, sent.CommitIndex, own.SnapshotIndex, sent.SnapshotIndex)
		}
		return err
	})
}

// awaitCompacted waits until a node has deleted the log entries before index.
func (r *Raft) awaitCompacted(ctx context.Context, node int, index int64) error {
	return r.await(ctx, commandTimeout, func() error {
		info, err := r.do(ctx, r.addrs[node].resp, "INFO", "replication").Text()
		if err != nil {
			return err
		}
		_, value, _ := strings.Cut(info, "repl_backlog_first_byte_offset:")
		var first int64
		if _, err := fmt.Sscan(value, &first); err != nil {
			return fmt.Errorf("read the first log index from INFO: %w", err)
		}
		if first < index {
			return fmt.Errorf("the log starts at entry %d, want at least %d", first, index)
		}
		return nil
	})
}

// AwaitKey waits until a node answers a linearizable read of a key with a value.
func (r *Raft) AwaitKey(ctx context.Context, node int, key string) error {
	return r.awaitKey(ctx, r.addrs[node].resp, key)
}

// Settled waits until no node writes a snapshot.
func (r *Raft) Settled(ctx context.Context) error { return r.awaitPersisted(ctx, r.Addrs()) }

// Snapshots returns a value that changes whenever a node writes a snapshot.
func (r *Raft) Snapshots(ctx context.Context) (string, error) {
	var all []string
	for i := range r.nodes {
		s, err := r.status(ctx, i)
		if err != nil {
			return "", err
		}
		all = append(all, strconv.FormatInt(s.SnapshotIndex, 10))
	}
	return strings.Join(all, " "), nil
}

func (r *Raft) status(ctx context.Context, node int) (*proc.Status, error) {
	reply, err := r.do(ctx, r.addrs[node].resp, "RAFT.STATUS").Result()
	if err != nil {
		return nil, err
	}
	return proc.ParseStatus(reply)
}

func (r *Raft) leaderStatus(ctx context.Context) (*proc.Status, error) {
	leader, err := r.Leader(ctx)
	if err != nil {
		return nil, err
	}
	return r.status(ctx, leader)
}

// checkHealthy returns nil if all nodes are voters and are serving.
func (r *Raft) checkHealthy(ctx context.Context) error {
	s, err := r.leaderStatus(ctx)
	if err != nil {
		return err
	}
	if s.Voters() != len(r.nodes) {
		return fmt.Errorf("%d voters, not %d", s.Voters(), len(r.nodes))
	}
	for i := range r.nodes {
		if err := r.ready(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// ready returns nil if a node answers linearizable reads.
func (r *Raft) ready(ctx context.Context, node int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	status, err := r.get(ctx, r.addrs[node].http+"/readyz")
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s is not ready: %d", r.nodes[node].Name, status)
	}
	return err
}

// KillAll kills all processes at once, and returns when they are gone.
func (p *processes) KillAll() {
	var ends []<-chan struct{}
	for _, n := range p.nodes {
		if exited := n.Signal(syscall.SIGKILL); exited != nil {
			ends = append(ends, exited)
		}
	}
	for _, exited := range ends {
		<-exited
	}
}

// Do runs one command on a server that speaks RESP, over a new connection.
func Do(ctx context.Context, addr string, args ...any) (any, error) {
	return do(ctx, addr, args...).Result()
}

// do is like Do but returns the command.
func do(ctx context.Context, addr string, args ...any) *redis.Cmd {
	return (&processes{}).do(ctx, addr, args...)
}

const dialTimeout = time.Second

// commandTimeout is generous because a snapshot of millions of keys is slow.
const commandTimeout = 3 * time.Minute
