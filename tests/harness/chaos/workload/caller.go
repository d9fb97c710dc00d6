//go:build linux

package workload

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
)

// Mode is how a client chooses a node.
type Mode string

const (
	// Plain asks its own side's node or the last leader, and follows MOVED itself.
	Plain Mode = "plain"
	// Follower writes like Plain, and reads from its own side's node after READONLY.
	Follower Mode = "follower"
	// Cluster is go-redis' ClusterClient.
	Cluster Mode = "cluster"
	// Forwarded always uses the forwarding port of its own side's node.
	Forwarded Mode = "forwarded"
	// commandsOverHTTP names the mode of any client while it posts commands to its own side's node.
	commandsOverHTTP Mode = "command-posting"
)

// Limits of one operation. The server waits up to 3 s for a leader and up to 10 s for a logged
// command. A client that gives up earlier does not know the outcome.
const (
	dialTime  = time.Second
	replyTime = 5 * time.Second
	callTime  = 9 * time.Second
	// extraWait lets a client outwait the server, which answers every write within 30 s.
	extraWait  = 30 * time.Second
	maxHops    = 4
	ownNodeOdd = 8 // one in this many operations goes to the local node even if the leader is known
)

// Place is the clients' location in the network and the addresses they use.
type Place struct {
	Side     *network.Side
	Own      string            // RESP address of the side's node
	Forward  string            // that node's forwarding address, if it has one
	HTTP     string            // that node's HTTP address
	Names    map[string]string // of the nodes, by any address
	Addrs    []string          // all RESP addresses
	Sharded  bool              // the cluster has several groups
	User     string            // "" for the default user
	Password string            // "" for no login
	TLS      *tls.Config       // nil for plaintext
	// LowMemory is set if other clients exhaust the nodes' memory, so that any command may get OOM.
	LowMemory bool
}

// dial connects from the clients' host. A handshake may take as long as a reply, because clients that abandon
// handshakes keep a busy machine overloaded.
func (p Place) dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, replyTime)
	defer cancel()
	return network.Secure(func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTime)
		defer cancel()
		return p.Side.Dial(ctx, addr)
	}, p.TLS)(ctx, addr)
}

// supported returns mode, or Follower if the place does not have that mode.
func (p Place) supported(mode Mode) Mode {
	if p.Forward == "" && mode == Forwarded {
		return Follower
	}
	return mode
}

// home returns the address of the side's node for a client in a mode.
func (p Place) home(mode Mode) string {
	if p.supported(mode) == Forwarded {
		return p.Forward
	}
	return p.Own
}

// caller sends one client's commands, one call at a time. Neither it nor go-redis retries a command
// that may have been applied.
type caller struct {
	place   Place
	mode    Mode
	clients map[string]*redis.Client // by address
	cluster *redis.ClusterClient     // only in the mode Cluster
	leader  string                   // address that answered a write last, "" for none
	calls   int
	extra   time.Duration // added to replyTime and callTime
	written atomic.Int64  // bytes accepted by the kernel across all connections

	overHTTP  bool                 // call uses the HTTP port, whatever the mode
	httpConns map[string]*httpConn // by address
}

func newCaller(p Place, mode Mode) *caller {
	c := &caller{place: p, mode: p.supported(mode), clients: map[string]*redis.Client{}, httpConns: map[string]*httpConn{}}
	if mode == Cluster {
		c.cluster = redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: p.Addrs, Username: p.User, Password: p.Password, MaxRedirects: -1, MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true,
			MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
			Dialer:                   c.dial, DialTimeout: replyTime, ReadTimeout: replyTime, ContextTimeoutEnabled: true, PoolSize: 4,
			ClusterStateReloadInterval: 500 * time.Millisecond,
		})
	}
	return c
}

func (c *caller) close() {
	for _, client := range c.clients {
		client.Close()
	}
	for _, conn := range c.httpConns {
		conn.Close()
	}
	if c.cluster != nil {
		c.cluster.Close()
	}
}

// currentMode returns the mode of the next call.
func (c *caller) currentMode() Mode {
	if c.overHTTP {
		return commandsOverHTTP
	}
	return c.mode
}

// dial returns a connection that counts the bytes written after its handshake.
func (c *caller) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	conn, err := c.place.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &meter{Conn: conn, written: &c.written}, nil
}

// meter counts the bytes accepted by the kernel. A command with no bytes sent was definitely not
// applied.
type meter struct {
	net.Conn
	written *atomic.Int64
}

// Write also counts bytes that are written before an error.
func (m *meter) Write(p []byte) (int, error) {
	n, err := m.Conn.Write(p)
	m.written.Add(int64(n))
	return n, err
}

// client returns the client of one node.
func (c *caller) client(addr string) *redis.Client {
	if have := c.clients[addr]; have != nil {
		return have
	}
	opts := &redis.Options{
		Addr: addr, Username: c.place.User, Password: c.place.Password, MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true, PoolSize: 2,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer:                   c.dial, DialTimeout: replyTime, ReadTimeout: replyTime + c.extra, ContextTimeoutEnabled: true,
	}
	if c.mode == Follower {
		opts.OnConnect = func(ctx context.Context, cn *redis.Conn) error { return cn.ReadOnly(ctx).Err() }
	}
	c.clients[addr] = redis.NewClient(opts)
	return c.clients[addr]
}

// answer is the result of one call.
type answer struct {
	replies []any // one for each command; an error reply is an error
	node    string
	outcome check.Outcome
	err     error // why it is not OK
}

// last returns the last command's reply.
func (a *answer) last() any { return a.replies[len(a.replies)-1] }

// call sends commands as one pipeline and returns the result of the last. It tries another node
// only after a reply that guarantees nothing was applied.
func (c *caller) call(ctx context.Context, reads bool, commands ...[]any) answer {
	if c.overHTTP {
		return c.callHTTP(ctx, commands)
	}
	if c.mode == Cluster && len(commands) == 1 {
		return c.callCluster(ctx, commands[0])
	}
	a, conn := c.callAndKeep(ctx, reads, commands...)
	if conn != nil {
		conn.Close()
	}
	return a
}

// callAndKeep is like call, but also returns the connection that replied, or nil. The caller must
// close it.
func (c *caller) callAndKeep(ctx context.Context, reads bool, commands ...[]any) (answer, *redis.Conn) {
	ctx, cancel := context.WithTimeout(ctx, callTime+c.extra)
	defer cancel()
	if c.mode == Cluster {
		before := c.written.Load()
		client, err := c.cluster.MasterForKey(ctx, firstKey(commands))
		if err != nil {
			return c.classify(nil, err, before), nil
		}
		conn := client.Conn()
		a := c.send(ctx, conn, commands)
		a.node = c.place.Names[client.Options().Addr]
		return a, conn
	}
	target := c.first(reads)
	for hop := 1; ; hop++ {
		conn := c.client(target).Conn()
		a := c.send(ctx, conn, commands)
		a.node = c.place.Names[target]
		if a.outcome == check.OK {
			if !reads || c.mode != Follower {
				c.leader = target
			}
			return a, conn
		}
		c.leader = ""
		next := c.next(target, &a)
		if next == "" || hop == maxHops || ctx.Err() != nil {
			return a, conn
		}
		conn.Close()
		target = next
	}
}

// first returns the node to ask first.
func (c *caller) first(reads bool) string {
	c.calls++
	if c.leader == "" || reads && c.mode == Follower || c.calls%ownNodeOdd == 0 {
		return c.place.home(c.mode)
	}
	return c.leader
}

// next returns the node to try after a definite failure, or "".
func (c *caller) next(asked string, a *answer) string {
	if a.outcome != check.Failed || c.mode == Forwarded {
		return ""
	}
	if addr, ok := movedTo(a.err); ok {
		return addr
	}
	var reply redis.Error
	if errors.As(a.err, &reply) {
		return "" // the node already waited for a leader
	}
	at := slices.Index(c.place.Addrs, asked)
	return c.place.Addrs[(at+1)%len(c.place.Addrs)]
}

// callCluster lets a ClusterClient choose the node for a single command.
func (c *caller) callCluster(ctx context.Context, args []any) answer {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	before := c.written.Load()
	reply, err := c.cluster.Do(ctx, args...).Result()
	return c.classify([]any{reply}, err, before)
}

// firstKey returns the key of the first command that has one.
func firstKey(commands [][]any) string {
	for _, args := range commands {
		if len(args) > 1 {
			return args[1].(string)
		}
	}
	return ""
}

// send runs a pipeline on one connection. It does not replace a broken connection, because the
// server would have forgotten which keys it watched.
func (c *caller) send(ctx context.Context, conn *redis.Conn, commands [][]any) answer {
	before := c.written.Load()
	cmds, _ := conn.Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, args := range commands {
			p.Do(ctx, args...)
		}
		return nil
	})
	var replies []any
	var last, first, cause error
	for _, cmd := range cmds {
		reply, err := cmd.(*redis.Cmd).Result()
		last = err
		if _, ok := movedTo(err); ok && cause == nil {
			cause = err
		}
		if err != nil && !errors.Is(err, redis.Nil) {
			reply = err
			if first == nil {
				first = err
			}
		}
		replies = append(replies, reply)
	}
	if (last == nil || errors.Is(last, redis.Nil)) && first != nil {
		last = first // a successful GET does not prove that the preceding WATCH, which EXEC needs, succeeded
	}
	a := c.classify(replies, last, before)
	if a.outcome == check.Failed && cause != nil {
		a.err = cause // the earlier MOVED is more informative than EXECABORT
	}
	if a.outcome != check.OK && commands[0][0] == "WATCH" && len(replies) > 0 && replies[0] == "OK" {
		conn.Do(ctx, "UNWATCH") // no EXEC follows, and the connection returns to its pool
	}
	return a
}

// classify builds an answer from the replies and the last command's error.
func (c *caller) classify(replies []any, err error, writtenBefore int64) answer {
	a := answer{replies: replies, outcome: check.OK}
	if err != nil && !errors.Is(err, redis.Nil) {
		a.err = err
		a.outcome = c.place.outcome(err, c.written.Load() != writtenBefore)
	}
	return a
}
