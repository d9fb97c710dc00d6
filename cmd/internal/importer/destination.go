package importer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Destination is the target of an import: a *Cluster or a Local.
type Destination interface {
	connect(ctx context.Context) (link, error)
}

// link carries pipelined RAFT.IMPORT calls. Replies arrive in order.
type link interface {
	Send(args ...[]byte)
	Flush() error
	Receive() (resp.Value, error)
	SetTimeout(time.Duration)
	Close()
}

// Cluster is a Destination backed by a running cluster. It discovers the other members through a
// seed node, and so survives the failure of that node.
type Cluster struct {
	seed client.Address
	// discovered is set if the seed comes from another group rather than from the user.
	discovered bool
	// oneGroup is set once the Cluster is known to be one of several groups.
	oneGroup atomic.Bool
	// tiering is set once a member has reported data tiering.
	tiering atomic.Bool

	mu      sync.Mutex
	id      string   // guarded by mu
	version uint64   // guarded by mu
	members []string // RESP addresses; guarded by mu
}

// NewCluster returns a Cluster that uses node as its seed.
func NewCluster(node client.Address) *Cluster { return &Cluster{seed: node} }

// ID returns the cluster ID seen on the most recent connection.
func (c *Cluster) ID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id
}

// support describes what a running cluster can hold. The zero value is a destination that takes anything.
type support struct {
	databases int
	version   uint64 // the cluster version, or 0 if it is unknown; see learnVersion
	tiering   bool   // see Cluster.tiering
	usage     string // see Cluster.usageOption
}

// support asks the cluster what it can hold.
func (c *Cluster) support(ctx context.Context) (support, error) {
	var usage string
	databases, err := c.Databases(ctx)
	if err == nil {
		usage, err = c.usageOption(ctx)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return support{databases, c.version, c.tiering.Load(), usage}, err
}

// learnVersion lowers s.version to the lowest cluster version of the groups in which f has opened an import. A user who
// may not run RAFT.STATUS has no other way to learn the version.
func (s *support) learnVersion(f *fanout) {
	for _, g := range f.routes {
		if _, running := g.to.(*Cluster); running && (s.version == 0 || g.version < s.version) {
			s.version = g.version
		}
	}
}

// Databases returns the cluster's number of databases. If the user may not ask, it assumes the default.
func (c *Cluster) Databases(ctx context.Context) (int, error) {
	n := fsm.BaseDatabases
	err := (&target{Group: Group{Cluster: c}}).with(ctx, func(conn *client.Conn) error {
		reply, err := conn.Do("CONFIG", "GET", system.Databases)
		if err == nil && len(reply.Elems) == 2 {
			n, err = strconv.Atoi(reply.Elems[1].Text())
		}
		return err
	})
	if isUnavailable(err) {
		err = nil
	}
	return n, err
}

func (c *Cluster) connect(ctx context.Context) (link, error) {
	conn, err := c.DialLeader(ctx)
	if err != nil {
		return nil, err
	}
	return memberLink{conn}, nil
}

// memberLink is a link to a cluster member, which may gain or lose leadership at any time.
type memberLink struct{ *client.Conn }

// Receive makes the rejection of an oversized step retryable, because the next connection may reach
// the leader. The leader accepts any step unless its own limit was lowered.
func (m memberLink) Receive() (resp.Value, error) {
	v, err := m.Conn.Receive()
	if client.Code(err) == "ERR" && strings.Contains(err.Error(), "exceeds the maximum size") {
		err = fmt.Errorf("%s rejected a large value (%v); a follower forwards at most 32 MB, so the leader's own address must be reachable from here", m.Address, err)
	}
	return v, err
}

// DialLeader connects to the leader, or failing that to any member. Followers forward small calls
// to the leader.
func (c *Cluster) DialLeader(ctx context.Context) (*client.Conn, error) {
	conn, leader, err := c.dial(ctx, c.seed)
	c.mu.Lock()
	members := c.members
	c.mu.Unlock()
	for i := 0; err != nil && i < len(members); i++ {
		if other, itsLeader, failed := c.dial(ctx, c.seed.At(members[i])); failed == nil {
			conn, leader, err = other, itsLeader, nil
		}
	}
	if err != nil {
		return nil, err
	}
	if leader != "" {
		if better, _, err := c.dial(ctx, c.seed.At(leader)); err == nil {
			conn.Close()
			conn = better
		}
	}
	if c.oneGroup.Load() {
		if err := keepToGroup(conn); err != nil {
			conn.Close()
			return nil, err
		}
	}
	return conn, nil
}

// statusTimeout limits the wait for a RAFT.STATUS reply.
const statusTimeout = 5 * time.Second

// dial connects to a member. If another node is the leader, it also returns that node's address.
func (c *Cluster) dial(ctx context.Context, a client.Address) (conn *client.Conn, leader string, err error) {
	if conn, err = client.DialTimeout(ctx, a, callTimeout); err != nil {
		return nil, "", err
	}
	conn.SetTimeout(statusTimeout)
	status, err := conn.Do("RAFT.STATUS")
	switch code := client.Code(err); {
	case code == "NOPERM" && a == c.seed:
		return conn, "", nil
	case code == "ERR":
		err = fmt.Errorf("%s is not a RaftKV node: specify one with --node", a)
	case err == nil:
		err = c.updateMembers(a, status)
	}
	if err != nil {
		conn.Close()
		return nil, "", err
	}
	conn.SetTimeout(client.DefaultTimeout)
	if stringField(status, "leader-id") == stringField(status, "node-id") {
		return conn, "", nil
	}
	return conn, stringField(status, "leader"), nil
}

// updateMembers records the members listed in a RAFT.STATUS reply. A member's address may lead to
// an unrelated server from this machine, so its cluster ID must match the seed's.
func (c *Cluster) updateMembers(from client.Address, status resp.Value) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := stringField(status, "cluster-id")
	if (from != c.seed || c.discovered) && (id != c.id || id == "") {
		return fmt.Errorf("%s belongs to another cluster", from)
	}
	if slices.Contains([]string{"removed", "retired", "diverged"}, stringField(status, "role")) {
		return fmt.Errorf("%s cannot serve data: its role is %s", from, stringField(status, "role"))
	}
	if version := intField(status, "cluster-version"); version > 0 && version < feature.Import {
		return fmt.Errorf("import requires cluster version %d, but this cluster is at version %d: upgrade all its nodes first", feature.Import, version)
	}
	if stringField(status, "data-tiering") == "yes" {
		c.tiering.Store(true)
	}
	c.id, c.version, c.members = id, uint64(intField(status, "cluster-version")), memberAddresses(status)
	return nil
}

func stringField(m resp.Value, name string) string {
	v, _ := m.Lookup(name)
	return v.Text()
}

func intField(m resp.Value, name string) int64 {
	v, _ := m.Lookup(name)
	return v.Int
}

// Local is a Destination backed by an in-process state machine. The function applies a command and
// returns its RESP reply. It runs concurrently with the reading of the source, and is never called
// after the import returns.
type Local func(args [][]byte) (reply []byte)

// NewLocal returns a Local that applies each command to m as a separate log entry, stamped with the
// local time.
func NewLocal(m *fsm.Machine) Local {
	return func(args [][]byte) []byte { return applyLocally(m, 0, args) }
}

// newScratch returns a Machine in which RESTORE stores the same values as in the cluster.
func (s support) newScratch() *fsm.Machine {
	const firstWithAllTypes = feature.TimeSeries
	m, version := fsm.New(), min(max(s.version, firstWithAllTypes), feature.Newest)
	propose(m, entry.Proposal{System: true, Commands: []entry.Command{system.ClusterInit("scratch"), system.ClusterVersion(version)}})
	return m
}

// newTrial returns a Machine in which to try commands, whatever their database.
func newTrial() *fsm.Machine {
	m, all := fsm.New(), system.SettingsSet(system.Value{Name: system.Databases, N: fsm.MaxDatabases})
	propose(m, entry.Proposal{System: true, Commands: []entry.Command{all}})
	return m
}

func applyLocally(m *fsm.Machine, db int, args [][]byte) []byte {
	return propose(m, entry.Proposal{DB: db, Commands: []entry.Command{{Args: args}}})
}

func propose(m *fsm.Machine, p entry.Proposal) []byte {
	at, w := m.Applied(), resp.NewWriter(2, nil)
	at.Index++
	b := &entry.Batch{Version: feature.Newest, ID: rand.Uint64(), Now: time.Now().UnixMilli(), Proposals: []entry.Proposal{p}}
	m.Apply(at, b, []*resp.Writer{w})
	return w.Bytes()
}

func (run Local) connect(context.Context) (link, error) {
	l := &localLink{calls: make(chan [][]byte, maxInFlight+1), replies: make(chan []byte, maxInFlight+1)}
	go func() {
		defer close(l.replies)
		for args := range l.calls {
			l.replies <- run(args)
		}
	}()
	return l, nil
}

type localLink struct {
	calls   chan [][]byte
	replies chan []byte
}

func (l *localLink) Send(args ...[]byte)      { l.calls <- args }
func (l *localLink) Flush() error             { return nil }
func (l *localLink) SetTimeout(time.Duration) {}

func (l *localLink) Receive() (resp.Value, error) {
	v, err := resp.Parse(<-l.replies)
	return v, errors.Join(err, v.Err())
}

func (l *localLink) Close() {
	close(l.calls)
	for range l.replies {
	}
}
