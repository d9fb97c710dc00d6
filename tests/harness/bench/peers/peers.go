//go:build linux

// Package peers runs the benchmarked systems as local processes: a RaftKV cluster, Redis with and
// without replicas, RedisRaft, Valkey, Kvrocks, an etcd cluster, and a bare redcon echo server. It starts, kills and
// restarts them, and measures their CPU, memory and disk usage. It does not
// generate load.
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

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The systems' names in results.
const (
	RaftKV        = "raftkv"
	RedisAlways   = "redis"
	RedisEverysec = "redis everysec"
	RedisWait     = "redis wait" // appendfsync always, with two replicas that clients WAIT for
	Redis8        = "redis 8.8"  // appendfsync always
	Valkey9       = "valkey 9.1" // appendfsync always
	RedisRaft     = "redisraft"
	Kvrocks       = "kvrocks"
	Etcd          = "etcd"
	Echo          = "echo"
)

// Server is a system that is measured: one process, or the processes of a cluster.
type Server interface {
	Name() string
	// Addr returns the client address, which in a cluster is the leader's.
	Addr(ctx context.Context) (string, error)
	// PIDs are the running processes.
	PIDs() []int
	// Dir is the directory of its data and logs.
	Dir() string
	// Settled waits until no snapshot or AOF rewrite is in progress.
	Settled(ctx context.Context) error
	// SignalAll sends all processes a signal.
	SignalAll(sig os.Signal)
	// TLS returns the files that a client needs, or nil for plaintext.
	TLS() *load.TLSFiles
	// Close kills all processes.
	Close()
}

// Options configures a Server.
type Options struct {
	Binary string // of raftkv, etcd, Kvrocks or the echo; the others are looked up
	Dir    string // for data and logs; must exist and be empty
	// Flags are extra flags for RaftKV nodes.
	Flags []string
	// Wrapper is a command that runs Kvrocks or each RaftKV node in its own process, such as valgrind with its flags.
	Wrapper []string
	// Memory is the memory limit of Kvrocks, in bytes.
	Memory int64
	// Module is the path of a module that Redis or Valkey loads, or empty.
	Module string
	// DiskRate limits each RaftKV node's log writes, in bytes per second. Binary must have the slowdisk tag.
	DiskRate int
	// Relayed makes RaftKV's nodes reach each other through relays, which add RoundTrip.
	Relayed   bool
	RoundTrip time.Duration
	// Nodes is the size of a RaftKV cluster. The default is three.
	Nodes int
	// Clients overrides maxclients for Redis and RaftKV.
	Clients int
	// Certs, if set, makes Redis and RaftKV require TLS, including between nodes.
	Certs *Certs
}

// startTimeout bounds the wait for a system to start serving. Under valgrind on a busy machine, a node
// can need more than half a minute.
const startTimeout = 2 * time.Minute

// processes holds the processes of one system in a fixed order.
type processes struct {
	name      string
	opts      Options
	nodes     []*node
	clientTLS *tls.Config // client TLS config; nil for plaintext
}

// node is a process and how it is started.
type node struct {
	proc.Process
	args []string
	env  []string // the environment, the parent's if nil
}

// launch starts the process.
func (p *processes) launch(n *node) error {
	args := n.args
	if p.opts.Clients > 0 {
		args = append(slices.Clone(args), "--maxclients", strconv.Itoa(p.opts.Clients))
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = n.env
	return n.Launch(cmd)
}

// add registers a process and creates its data directory, without starting it.
func (p *processes) add(name string) (n *node, data string, err error) {
	data = filepath.Join(p.opts.Dir, name)
	if err := os.Mkdir(data, 0o700); err != nil {
		return nil, "", err
	}
	n = &node{Process: proc.Process{Name: name, LogPath: filepath.Join(p.opts.Dir, name+".log")}}
	p.nodes = append(p.nodes, n)
	return n, data, nil
}

// Name returns the system's name.
func (p *processes) Name() string { return p.name }

// Dir returns the directory of its data and logs.
func (p *processes) Dir() string { return p.opts.Dir }

// PIDs returns the IDs of the running processes.
func (p *processes) PIDs() (pids []int) {
	for _, n := range p.nodes {
		if pid := n.PID(); pid != 0 {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Signal signals a node's process and returns a channel that is closed when it exits, or nil if it
// is not running.
func (p *processes) Signal(node int, sig os.Signal) <-chan struct{} { return p.nodes[node].Signal(sig) }

// Launch restarts a node without waiting for it.
func (p *processes) Launch(node int) error { return p.launch(p.nodes[node]) }

// SignalAll sends all processes a signal.
func (p *processes) SignalAll(sig os.Signal) {
	for _, n := range p.nodes {
		n.Signal(sig)
	}
}

// Settled returns immediately. It is the default for systems that do not report background work.
func (p *processes) Settled(context.Context) error { return nil }

// awaitPersisted waits until INFO shows no persistence work at addrs. Redis and RaftKV use the same
// fields.
func (p *processes) awaitPersisted(ctx context.Context, addrs []string) error {
	busy := []string{"aof_rewrite_in_progress:1", "aof_rewrite_scheduled:1", "rdb_bgsave_in_progress:1", "loading:1"}
	return p.awaitInfoWithout(ctx, addrs, "persistence", busy)
}

// awaitInfoWithout waits until a section of INFO has none of the given lines at addrs.
func (p *processes) awaitInfoWithout(ctx context.Context, addrs []string, section string, lines []string) error {
	return p.await(ctx, commandTimeout, func() error {
		for _, addr := range addrs {
			info, err := p.do(ctx, addr, "INFO", section).Text()
			if err != nil {
				return err
			}
			for _, busy := range lines {
				if strings.Contains(info, busy) {
					time.Sleep(50 * time.Millisecond) // polling costs the servers CPU time, which may be measured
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

// await polls check until it returns nil. It gives up if a process exits.
func (p *processes) await(ctx context.Context, limit time.Duration, check func() error) error {
	var ended error
	err := proc.Poll(limit, func() error {
		if ended = errors.Join(ctx.Err(), p.Exited()); ended != nil {
			return nil
		}
		return check()
	})
	if err = errors.Join(ended, err); err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	return nil
}

// Exited returns an error with the log tail of a process that has exited, if any.
func (p *processes) Exited() error {
	for _, n := range p.nodes {
		if err := n.Exited(); err != nil {
			return err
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
