//go:build linux

package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/chaos/volume"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Node is a slot in the cluster: a host and the process that runs on it. Replace installs a node
// with a new ID at the same addresses.
type Node struct {
	proc.Process // its Name is the slot's, and never changes

	Index  int // of its side in the network
	Side   *network.Side
	Volume *volume.Volume // nil without Options.Volumes
	Stalls *volume.Stalls // nil without Options.Stalls

	group      string        // "" unless the cluster is sharded
	dataRoot   string        // the parent of the data directories
	clock      string        // the file that holds the wall clock offset
	portOffset int           // offset from the default ports
	baseSkew   time.Duration // wall clock offset for the whole run

	startMu sync.Mutex // held while the process is started or replaced

	mu         sync.Mutex
	opts       Options // guarded by mu, except for the constant Binary, Dir, Password and Certs
	id         string  // guarded by mu
	dir        string  // guarded by mu; the data directory, if its name is not the id
	generation int     // guarded by mu; how often it was replaced
}

// newProcess returns the process of a slot, which runs on the given side and logs to a file in dir.
func newProcess(name, dir string, side *network.Side) proc.Process {
	return proc.Process{Name: name, LogPath: filepath.Join(dir, name+".log"), Spawn: side.Start}
}

// ID returns the current node ID.
func (n *Node) ID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.id
}

// RaftAddr returns the address for Raft traffic.
func (n *Node) RaftAddr() string { return n.addr(8000) }

// RESPAddr returns the address for Redis clients.
func (n *Node) RESPAddr() string { return n.addr(6379) }

// ForwardAddr returns the address for Redis clients that do not follow redirects.
func (n *Node) ForwardAddr() string { return n.addr(6380) }

// HTTPAddr returns the address for HTTP clients.
func (n *Node) HTTPAddr() string { return n.addr(8080) }

func (n *Node) addr(port int) string { return fmt.Sprintf("%s:%d", n.Side.Host(), port+n.portOffset) }

// DataDir returns the current data directory.
func (n *Node) DataDir() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dataDir()
}

// dataDir is DataDir for callers that hold mu.
func (n *Node) dataDir() string {
	if n.dir != "" {
		return n.dir
	}
	return filepath.Join(n.dataRoot, n.id)
}

// Reconfigure changes the options for the node's next start.
func (n *Node) Reconfigure(change func(*Options)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.opts)
}

func (n *Node) options() Options {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.opts
}

// Start starts the process unless it is already running. The extra flags apply to this start only.
func (n *Node) Start(extra ...string) error {
	n.startMu.Lock()
	defer n.startMu.Unlock()
	return n.start(extra)
}

func (n *Node) start(extra []string) error {
	if n.Running() {
		return nil
	}
	cmd, err := n.command(extra)
	if err != nil {
		return err
	}
	if n.Stalls != nil {
		n.logThroughVolume(cmd)
	}
	return n.Launch(cmd)
}

// command returns the node's command line and environment.
func (n *Node) command(extra []string) (*exec.Cmd, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	args, err := n.opts.Certs.nodeFlags(n.id, n.Side.Host())
	if err != nil {
		return nil, err
	}
	args = append(args,
		"--node-id", n.id, "--data-dir", n.dataDir(), "--protected-mode", "no",
		"--raft-addr", n.RaftAddr(), "--resp-addr", n.RESPAddr(), "--http-addr", n.HTTPAddr(),
	)
	if n.opts.Forward {
		args = append(args, "--forward-addr", n.ForwardAddr())
	}
	if n.opts.AuditLog && n.Stalls != nil {
		args = append(args, "--audit-log", filepath.Join(n.opts.Dir, Outputs, n.Name+".audit"))
	}
	args = slices.Concat(args, n.groupFlags(), proc.StoreFlags(), n.opts.Keys.Flags(), n.opts.Flags, extra)
	env := append([]string{"RAFTKV_FAULT_CLOCK=" + n.clock}, n.opts.Env...)
	// These binaries are built without the tag faults, and would reject the fault variables as unknown settings.
	if n.opts.Release != "" || n.opts.Ordinary {
		env = slices.DeleteFunc(env, func(e string) bool { return strings.HasPrefix(e, "RAFTKV_FAULT") })
	}
	if n.opts.Release == "" {
		args = append(args, n.opts.Tiering.Flags()...)
	}
	binary := cmp.Or(n.opts.Release, n.opts.Binary)
	if n.opts.Password != "" && hasJoinPassword(binary) {
		args = append(args, "--join-password", n.opts.Password)
	}
	args = slices.Concat(n.opts.Wrapper, []string{binary}, args)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(proc.Environ(), env...)
	return cmd, nil
}

// joinPasswordSupport caches hasJoinPassword by the binary's path.
var joinPasswordSupport sync.Map

// hasJoinPassword reports whether a binary has the flag --join-password. One without it joins without a password.
func hasJoinPassword(binary string) bool {
	has, known := joinPasswordSupport.Load(binary)
	if !known {
		cmd := exec.Command(binary, "config", "--node-id", "node1", "--join-password", "any")
		cmd.Env = proc.Environ()
		has = cmd.Run() == nil
		joinPasswordSupport.Store(binary, has)
	}
	return has.(bool)
}

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() { n.KillProcess() }

// Term sends SIGTERM. If shutdown exceeds the documented limit, Term kills the process and returns
// an error.
func (n *Node) Term() error {
	const promised = 10 * time.Second
	exited := n.Signal(syscall.SIGTERM)
	if exited == nil {
		return nil
	}
	select {
	case <-exited:
		return nil
	case <-time.After(promised + 2*time.Second): // the machine may be busy
		n.Kill()
		return fmt.Errorf("%s still ran %s after SIGTERM", n.Name, promised)
	}
}

// Pause sends SIGSTOP.
func (n *Node) Pause() { n.Signal(syscall.SIGSTOP) }

// Resume sends SIGCONT.
func (n *Node) Resume() { n.Signal(syscall.SIGCONT) }

// Replace kills the process and starts a fresh node with a new ID and data directory, joining
// through seeds. The old node must already have been removed from the cluster.
func (n *Node) Replace(seeds []string) error {
	n.startMu.Lock()
	defer n.startMu.Unlock()
	n.Kill()
	n.mu.Lock()
	n.generation++
	n.id = fmt.Sprintf("%s-%d", n.Name, n.generation+1)
	n.mu.Unlock()
	return n.start(joinFlags(seeds))
}

// joinFlags returns the flags for joining through seeds.
func joinFlags(seeds []string) (flags []string) {
	for _, s := range seeds {
		flags = append(flags, "--join", s)
	}
	return flags
}

// SetBaseSkew offsets the node's wall clock for the whole run. SetClock adds to this offset.
func (n *Node) SetBaseSkew(by time.Duration) error {
	n.baseSkew = by
	return n.SetClock(0)
}

// SetClock offsets the node's wall clock.
func (n *Node) SetClock(offset time.Duration) error {
	return writeAtomically(n.clock, strconv.FormatInt((n.baseSkew+offset).Milliseconds(), 10))
}

// Client returns a client of the default user on the node's own host. The caller must close it.
func (n *Node) Client() *redis.Client { return n.client(n.RESPAddr(), "") }

// Forwarding returns a client of the forwarding port, dialing from the node's own host, with the
// given connection name. The caller must close it.
func (n *Node) Forwarding(name string) *redis.Client { return n.client(n.ForwardAddr(), name) }

// Forwards reports whether the node has a forwarding port.
func (n *Node) Forwards() bool { return n.options().Forward }

// Password returns the default user's password, or "".
func (n *Node) Password() string { return n.opts.Password }

// Dial connects from the node's own host to one of its addresses, with TLS if the fleet uses it.
func (n *Node) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return network.Secure(n.Side.DialLocal, n.opts.Certs.Client())(ctx, addr)
}

func (n *Node) client(addr, name string) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: addr, ClientName: name, MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true, ContextTimeoutEnabled: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer:                   func(ctx context.Context, _, addr string) (net.Conn, error) { return n.Dial(ctx, addr) },
		Password:                 n.opts.Password,
		ReadTimeout:              -1,           // bounded by the context
		DialTimeout:              proc.Timeout, // the default of 5 s is too short for a handshake on a busy machine
	})
}

// Do runs a command on the node, from its own host.
func (n *Node) Do(ctx context.Context, args ...any) (any, error) { return ask(ctx, n, args...) }

// Status asks the node for RAFT.STATUS.
func (n *Node) Status() (*proc.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	reply, err := ask(ctx, n, "RAFT.STATUS")
	if err != nil {
		return nil, err
	}
	return proc.ParseStatus(reply)
}

// Ready returns nil if the node serves a linearizable read itself.
func (n *Node) Ready() error {
	if !n.Running() {
		return errors.New("not running")
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	client := n.Client()
	defer client.Close()
	conn := client.Conn()
	defer conn.Close()
	if err := conn.ReadOnly(ctx).Err(); err != nil {
		return err
	}
	if n.group != "" { // any key may belong to another group, and DBSIZE would delay moves
		return conn.ClusterCountKeysInSlot(ctx, 0).Err()
	}
	return conn.Exists(ctx, "ready").Err()
}

// faults returns the failures of the processes that ran here.
func (n *Node) faults() (found []string) {
	for _, exit := range n.Exits() {
		if !exit.Expected {
			found = append(found, fmt.Sprintf("%s exited unexpectedly: %v", n.Name, exit.Err))
		}
	}
	if err := n.CheckLog(); err != nil {
		found = append(found, err.Error())
	}
	return found
}
