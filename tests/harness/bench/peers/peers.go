//go:build linux

// Package peers runs the systems that are compared, as processes on this machine: three nodes
// of RaftKV, Redis with and without replicas, Valkey, three nodes of etcd, and a bare redcon
// echo. It starts, kills and restarts them, slows their disks down,
// knows their addresses, and measures their use of CPU, memory and disk. It does not make load.
package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/harness/bench/load"
)

// The systems' names in results.
const (
	RaftKV        = "raftkv"
	RedisAlways   = "redis"
	RedisEverysec = "redis everysec"
	RedisWait     = "redis wait" // appendfsync always, with two replicas that clients WAIT for
	Valkey        = "valkey"     // appendfsync always
	Etcd          = "etcd"
	Echo          = "echo"
)

// Server is a system that is measured: one process, or the processes of a cluster.
type Server interface {
	Name() string
	// Addr is the address for clients. In a cluster it is that of the leader.
	Addr(ctx context.Context) (string, error)
	// PIDs are the running processes.
	PIDs() []int
	// Dir is the directory of its data and logs.
	Dir() string
	// Settled waits until no snapshot is being written, and no append-only file rewritten.
	Settled(ctx context.Context) error
	// SignalAll sends all processes a signal.
	SignalAll(sig os.Signal)
	// Close kills all processes.
	Close()
}

// Options say how to start one.
type Options struct {
	Binary string // of raftkv, etcd or the echo; the others are looked up
	Dir    string // for data and logs; must exist and be empty
	// Trace makes strace write the calls that wait for the disk into a file in Dir, one for each
	// process. See Syncs.
	Trace bool
	// Flags are further ones for the nodes of RaftKV.
	Flags []string
	// Delay is added to each wait for the disk. For RaftKV, Binary must have been built with the
	// tag slowdisk.
	Delay time.Duration
	// Nodes is the size of a cluster of RaftKV, if it is not three.
	Nodes int
	// Clients is maxclients of Redis and RaftKV, if it is not the default.
	Clients int
	// Certs, if set, makes Redis and RaftKV, also between its nodes, use TLS only.
	Certs *Certs
}

// startLimit is how long a system may take until it serves.
const startLimit = 30 * time.Second

// processes are those of one system, in a fixed order.
type processes struct {
	name   string
	opts   Options
	nodes  []*node
	secret *tls.Config // what its clients need; nil for plaintext
	user   *load.User  // the user of the load; nil for the default user
}

// node is a process and how it is started.
type node struct {
	proc.Process
	args []string
	env  []string // the environment, the parent's if nil
}

// launch starts the process, under strace if the options ask for it.
func (p *processes) launch(n *node) error {
	args := n.args
	if p.opts.Clients > 0 {
		args = append(slices.Clone(args), "--maxclients", strconv.Itoa(p.opts.Clients))
	}
	if p.opts.Trace {
		args = append(traced(p.traceFile(n)), args...)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = n.env
	if err := n.Launch(cmd); err != nil {
		return fmt.Errorf("%s: %w", n.Name, err)
	}
	return nil
}

// add makes a process that is not started yet, with a directory for its data.
func (p *processes) add(name string) (n *node, data string, err error) {
	data = filepath.Join(p.opts.Dir, name)
	if err := os.Mkdir(data, 0o700); err != nil {
		return nil, "", err
	}
	n = &node{Process: proc.Process{Name: name, LogPath: filepath.Join(p.opts.Dir, name+".log")}}
	p.nodes = append(p.nodes, n)
	return n, data, nil
}

// Name is the system's.
func (p *processes) Name() string { return p.name }

// Dir is the directory of its data and logs.
func (p *processes) Dir() string { return p.opts.Dir }

// PIDs are the processes that run now.
func (p *processes) PIDs() (pids []int) {
	for _, n := range p.nodes {
		if pid := n.PID(); pid != 0 {
			pids = append(pids, pid)
		}
	}
	return pids
}

// SignalAll sends all processes a signal.
func (p *processes) SignalAll(sig os.Signal) {
	for _, n := range p.nodes {
		n.Signal(sig)
	}
}

// Settled returns at once, for a system that cannot be asked.
func (p *processes) Settled(context.Context) error { return nil }

// saved waits until INFO shows no work on files at these addresses. Redis and RaftKV have the
// same fields.
func (p *processes) saved(ctx context.Context, addrs []string) error {
	return p.await(ctx, commandLimit, func() error {
		for _, addr := range addrs {
			info, err := p.do(ctx, addr, "INFO", "persistence").Text()
			if err != nil {
				return err
			}
			for _, busy := range []string{"aof_rewrite_in_progress:1", "aof_rewrite_scheduled:1", "rdb_bgsave_in_progress:1", "loading:1"} {
				if strings.Contains(info, busy) {
					return errors.New(busy)
				}
			}
		}
		return nil
	})
}

// Close kills all processes.
func (p *processes) Close() {
	for _, n := range p.nodes {
		n.KillProcess()
	}
}

// await waits until check returns nil. It gives up when a process has ended.
func (p *processes) await(ctx context.Context, limit time.Duration, check func() error) error {
	var ended error
	err := proc.Poll(limit, func() error {
		if ended = errors.Join(ctx.Err(), p.ended()); ended != nil {
			return nil
		}
		return check()
	})
	if err = errors.Join(ended, err); err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	return nil
}

// ended is an error with the last lines of the log of a process that does not run.
func (p *processes) ended() error {
	for _, n := range p.nodes {
		if !n.Running() {
			return fmt.Errorf("%s has ended: %s", n.Name, n.LogTail(3))
		}
	}
	return nil
}

// started closes the system if it did not come up.
func started[S Server](s S, err error) (S, error) {
	if err != nil {
		s.Close()
	}
	return s, err
}
