package forward

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// The first numNodes clients are observers: one for each node, always connected, and never
// subscribed or restricted.
const (
	numClients    = numNodes + 6
	stepsPerRound = 250
)

// The indexes of a client's connections.
const (
	theirs = iota
	ours
)

// client is a pair of connections that get the same commands.
type client struct {
	name          string // "{c4}" in a command stands for its ID
	node, proto   int
	conns         [2]*conn
	subscriptions []string // such as "PSUBSCRIBE n*"
	listens       bool     // it may get messages without a subscription
}

// restricted reports whether the client is limited to subscription commands.
func (c *client) restricted() bool { return c.proto == 2 && len(c.subscriptions) > 0 }

// round is a sequence of steps that begins with new connections and an empty keyspace. After the
// first failure its methods do nothing.
type round struct {
	*rand.Rand
	redis   *realredis.Server
	valkey  bool
	cluster *cluster
	result  *Result

	clients    []*client
	serial     int    // makes keys and stream IDs unique
	tag        string // the hash tag of all keys that are generated, or "" for any
	transcript []string
	stalled    bool // a reply took longer than stallTime
	failure    error
}

func newRound(o *Options, redis *realredis.Server, c *cluster, result *Result) *round {
	return &round{
		Rand:  rand.New(rand.NewPCG(o.Seed, uint64(result.Rounds))),
		redis: redis, valkey: o.Against == realredis.Valkey9, cluster: c, result: result,
	}
}

func (r *round) play() {
	defer func() {
		for _, c := range r.clients {
			c.close()
		}
	}()
	for i := range numClients {
		c := &client{name: fmt.Sprint("c", i), node: i}
		r.clients = append(r.clients, c)
		r.open(c)
		if i == 0 && r.failure == nil { // the clients of the last round may linger
			for _, conn := range c.conns {
				_, err := conn.do("CLIENT KILL SKIPME yes")
				r.check(err)
			}
		}
	}
	r.do(r.clients[0], resetCommands...)
	for i := 0; i < stepsPerRound && r.failure == nil; i++ {
		r.step()
		r.settle()
	}
	for _, c := range r.clients { // collects any surplus messages
		c.listens = true
		r.do(c, "PING")
	}
	r.settle()
}

func (c *client) close() {
	for _, conn := range c.conns {
		if conn != nil {
			conn.Close()
		}
	}
}

// open connects c, at a random node unless it is an observer.
func (r *round) open(c *client) {
	if r.failure != nil {
		return
	}
	c.close()
	*c = client{name: c.name, node: c.node, proto: 2 + r.IntN(2)}
	if slices.Index(r.clients, c) >= numNodes {
		c.node = r.IntN(numNodes)
	}
	r.logf("# %s connects to node%d with RESP%d", c.name, c.node+1, c.proto)
	r.result.Connections++
	for side, to := range [][2]string{theirs: {"unix", r.redis.Socket}, ours: {"tcp", r.cluster.nodes[c.node].RESP}} {
		conn, err := dial(to[0], to[1])
		if !r.check(err) {
			return
		}
		c.conns[side] = conn
		hello, err := conn.do(fmt.Sprint("HELLO ", c.proto))
		id, _ := hello.Lookup("id")
		if conn.id = id.Int; !r.check(errors.Join(err, hello.Err())) {
			return
		}
	}
}

// do pipelines commands on both of c's connections and compares the replies.
func (r *round) do(c *client, lines ...string) {
	r.send(c, lines...)
	r.receive(c, lines...)
}

func (r *round) send(c *client, lines ...string) {
	for side, conn := range c.conns {
		if r.failure != nil {
			return
		}
		text := strings.Join(lines, "\r\n")
		for _, other := range r.clients {
			if strings.Contains(text, "{c") {
				text = strings.ReplaceAll(text, "{"+other.name+"}", strconv.FormatInt(other.conns[side].id, 10))
			}
		}
		r.check(conn.send(text))
	}
}

func (r *round) receive(c *client, lines ...string) {
	for _, line := range lines {
		if r.failure != nil {
			return
		}
		var replies [2]string
		start := time.Now()
		for side, conn := range c.conns {
			v, err := conn.reply()
			if err != nil {
				r.check(fmt.Errorf("%s> %s: %s: %w", c.name, line, sideNames[side], err))
				return
			}
			replies[side] = r.normalize(side, line, v)
		}
		r.stalled = r.stalled || time.Since(start) > stallTime
		r.result.Commands++
		r.logf("%s@node%d> %s -> %.100s", c.name, c.node+1, line, replies[theirs])
		if !permitted(line, replies) {
			r.compare(line, replies)
		}
	}
}

var sideNames = [2]string{theirs: "Redis", ours: "RaftKV"}

// settle waits until our clients have the messages that Redis has sent, and compares them.
func (r *round) settle() {
	for _, c := range r.clients {
		if r.failure != nil || len(c.subscriptions) == 0 && !c.listens {
			continue
		}
		if _, err := c.conns[theirs].do("PING"); !r.check(err) {
			return
		}
		want := len(c.conns[theirs].inbox)
		if err := c.conns[ours].awaitMessages(want); err != nil {
			r.logf("# %s waits for messages: %v", c.name, err)
		}
		r.compare("messages of "+c.name+fmt.Sprint("@node", c.node+1), [2]string{
			theirs: strings.Join(r.messages(c, theirs), " "), ours: strings.Join(r.messages(c, ours), " "),
		})
		r.result.Messages += want
		c.conns[theirs].inbox, c.conns[ours].inbox = nil, nil
	}
}

// awaitLine polls both sides until the CLIENT LIST line of c, which is empty once c is gone,
// satisfies done.
func (r *round) awaitLine(c *client, done func(line string) bool) {
	asker := r.observer()
	if r.cluster.routed { // the list covers one group
		asker = r.clients[c.node]
	}
	for side := 0; side < len(c.conns) && r.failure == nil; side++ {
		for deadline := time.Now().Add(ioTimeout); ; {
			v, err := asker.conns[side].do(fmt.Sprint("CLIENT LIST ID ", c.conns[side].id))
			if !r.check(err) || done(v.Text()) {
				break
			}
			if time.Now().After(deadline) {
				r.check(fmt.Errorf("%s still lists %s as %q", sideNames[side], c.name, v.Text()))
				break
			}
		}
	}
	r.do(asker, "PING") // both sides may have polled a different number of times
}

// awaitClose checks that both sides disconnect c.
func (r *round) awaitClose(c *client) {
	for side, conn := range c.conns {
		if r.failure != nil {
			return
		}
		if err := conn.awaitClose(); err != nil {
			r.check(fmt.Errorf("%s at %s: %w", c.name, sideNames[side], err))
		}
	}
}

// catchUp waits until c's node has applied all writes and delivered all messages.
func (r *round) catchUp(c *client) { r.do(r.clients[c.node], "EXISTS barrier", "SPUBLISH barrier x") }

// oursOnly sends a command that Redis does not have.
func (r *round) oursOnly(c *client, line string) (v resp.Value) {
	if r.failure == nil {
		var err error
		v, err = c.conns[ours].do(line)
		r.logf("# %s@node%d> %s -> %.100s", c.name, c.node+1, line, format(v))
		r.check(err)
	}
	return v
}

func (r *round) compare(what string, got [2]string) {
	if got[ours] != got[theirs] {
		if a, b := strings.Split(got[0], "; "), strings.Split(got[1], "; "); len(a) > 1 { // show only the clients that differ
			got[0] = fmt.Sprint(slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) }))
			got[1] = fmt.Sprint(slices.DeleteFunc(b, func(line string) bool { return slices.Contains(a, line) }))
		}
		r.check(fmt.Errorf("%s\n#   Redis:  %s\n#   RaftKV: %s", what, got[theirs], got[ours]))
	}
}

// check records the first failure, and reports whether err is nil.
func (r *round) check(err error) bool {
	if r.failure == nil {
		r.failure = err
	}
	return err == nil
}

func (r *round) logf(format string, args ...any) {
	r.transcript = append(r.transcript, fmt.Sprintf(format, args...))
}
