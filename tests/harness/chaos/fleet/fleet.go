//go:build linux

// Package fleet runs the nodes of one cluster as real processes, each on its own host in a private
// network. It starts, kills, pauses and replaces them, sets their wall clocks, and queries their
// status even during partitions. It knows nothing about clients.
package fleet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Options configures a Fleet.
type Options struct {
	Binary string
	Dir    string   // for data, logs and clocks; must exist
	Env    []string // added to the nodes' environment
	Flags  []string // added to the nodes' command lines
	// Wrapper is put before the nodes' command lines; see cgroup.Group.Wrapper.
	Wrapper []string
	// Password is what the fleet's clients log in with, and its nodes join with. A node without a password accepts it too.
	Password string
	Keys     *proc.KeyRotation     // nil for no encryption
	Tiering  *proc.TieringRotation // nil for no data tiering; a Release has none
	Certs    *Certs                // nil for no TLS
	Forward  bool                  // the nodes have forwarding ports
	Volumes  bool                  // each node's data is on a Node.Volume
	// Stalls gives each node Node.Stalls, for its Volume and for the directory Outputs. It needs Volumes.
	Stalls bool
	// AuditLog makes the nodes with Stalls keep an audit log in Outputs.
	AuditLog bool
	// Ordinary must be set if Binary was built without the tag faults.
	Ordinary bool
	// Release, if set, is a released binary that the nodes run. Binary still runs the subcommands.
	Release string
}

// Fleet is a cluster's nodes, one on each side of the network.
type Fleet struct {
	Nodes    []*Node
	Learners []*Node // the results of AddLearner, which are not in Nodes
	Net      *network.Network
	Group    string // the group's name, if the fleet is a result of Split
}

// New returns a fleet of unstarted nodes.
func New(net *network.Network, opts Options) (*Fleet, error) {
	f := &Fleet{Net: net}
	for i := range net.Len() {
		name := fmt.Sprintf("node%d", i+1)
		n := &Node{Process: newProcess(name, opts.Dir, net.Side(i)), Index: i, Side: net.Side(i), opts: opts, id: name}
		n.clock = filepath.Join(opts.Dir, name+".clock")
		if err := n.mountVolumes(); err != nil {
			return nil, err
		}
		if err := errors.Join(n.SetClock(0), os.WriteFile(n.LogPath, nil, 0o600)); err != nil {
			return nil, err
		}
		f.Nodes = append(f.Nodes, n)
	}
	return f, nil
}

// Start starts all nodes as one new cluster, and returns once all of them vote.
func (f *Fleet) Start(limit time.Duration) error {
	if err := f.Nodes[0].Start(); err != nil {
		return err
	}
	started := f.Nodes[0].Ready
	if f.Group != "" { // a group serves no reads until it is added
		started = (&Fleet{Nodes: f.Nodes[:1]}).CheckVoters
	}
	if err := proc.Poll(limit, started); err != nil {
		return fmt.Errorf("%s: %w", f.Nodes[0].Name, err)
	}
	for _, n := range f.Nodes[1:] {
		if err := n.Start("--join", f.Nodes[0].RaftAddr()); err != nil {
			return err
		}
	}
	return proc.Poll(limit, f.CheckVoters)
}

// AddLearner starts an unstarted node as a learner, and waits until it serves.
func (f *Fleet) AddLearner(n *Node, limit time.Duration) error {
	n.Reconfigure(func(o *Options) {
		n.group, o.Flags = f.Group, slices.Concat(o.Flags, []string{"--learner"}, joinFlags(f.Others(nil)))
	})
	f.Learners = append(f.Learners, n)
	if err := n.Start(); err != nil {
		return err
	}
	return proc.Poll(limit, n.Ready)
}

// Join starts an unstarted node as a new voter, without waiting for it.
func (f *Fleet) Join(n *Node) error {
	n.Reconfigure(func(*Options) { n.group = f.Group })
	f.Nodes = append(f.Nodes, n)
	return n.Start(joinFlags(f.Others(n))...)
}

// Members returns the voters and then the learners.
func (f *Fleet) Members() []*Node { return slices.Concat(f.Nodes, f.Learners) }

// CheckVoters returns nil if a leader lists every node as a voter under its current ID.
func (f *Fleet) CheckVoters() error {
	_, s := f.Leader()
	if s == nil {
		return errors.New("no leader")
	}
	for _, n := range f.Nodes {
		if m, ok := s.Member(n.ID()); !ok || !m.Votes() {
			return fmt.Errorf("%s is not a voter", n.ID())
		}
	}
	if want := len(f.Members()); len(s.Nodes) != want {
		return fmt.Errorf("%d members, not %d", len(s.Nodes), want)
	}
	return nil
}

// Leader returns the leader and its status, or nil. A partitioned node may still claim leadership,
// so the highest term wins.
func (f *Fleet) Leader() (leader *Node, status *proc.Status) {
	for i, s := range statuses(f.Nodes) {
		if s != nil && s.Role == "leader" && (status == nil || s.Term > status.Term) {
			leader, status = f.Nodes[i], s
		}
	}
	return leader, status
}

// AwaitLeader waits for a leader.
func (f *Fleet) AwaitLeader(limit time.Duration) (leader *Node) {
	_ = proc.Poll(limit, func() error {
		if leader, _ = f.Leader(); leader == nil {
			return errors.New("no leader")
		}
		return nil
	})
	return leader
}

// statuses queries all nodes concurrently. An unreachable node's status is nil.
func statuses(nodes []*Node) []*proc.Status {
	all := make([]*proc.Status, len(nodes))
	var asked sync.WaitGroup
	for i, n := range nodes {
		if n.Running() && !n.Paused() {
			asked.Go(func() { all[i], _ = n.Status() })
		}
	}
	asked.Wait()
	return all
}

// AwaitCaughtUp waits until every member has applied the leader's current commit index.
func (f *Fleet) AwaitCaughtUp(limit time.Duration) error {
	var want int64 = -1
	members := f.Members()
	return proc.Poll(limit, func() error {
		if want < 0 {
			_, s := f.Leader()
			if s == nil {
				return errors.New("no leader")
			}
			want = s.CommitIndex
		}
		for i, s := range statuses(members) {
			if s == nil {
				return fmt.Errorf("%s does not answer", members[i].Name)
			}
			if s.AppliedIndex < want {
				return fmt.Errorf("%s has applied %d of %d", members[i].Name, s.AppliedIndex, want)
			}
		}
		return nil
	})
}

// AwaitRekeyed waits until the files of every node with encryption need only its first key.
func (f *Fleet) AwaitRekeyed(limit time.Duration) error {
	return proc.Poll(limit, func() (err error) {
		for _, n := range f.Nodes {
			if n.options().Keys != nil {
				err = errors.Join(err, n.Rekeyed())
			}
		}
		return err
	})
}

// Others returns the Raft addresses of all nodes but one.
func (f *Fleet) Others(not *Node) (addrs []string) {
	for _, n := range f.Nodes {
		if n != not {
			addrs = append(addrs, n.RaftAddr())
		}
	}
	return addrs
}

// RESPAddrs returns the addresses for clients, by position.
func (f *Fleet) RESPAddrs() (addrs []string) {
	for _, n := range f.Nodes {
		addrs = append(addrs, n.RESPAddr())
	}
	return addrs
}

// Close kills all nodes.
func (f *Fleet) Close() {
	for _, n := range f.Nodes {
		if n.Volume != nil {
			n.Volume.Heal()
		}
		if n.Stalls != nil {
			n.Stalls.Heal()
		}
		n.Kill()
	}
}

// Faults returns the nodes' own failures: unexpected exits, panics and data races.
func (f *Fleet) Faults() (found []string) {
	for _, n := range f.Nodes {
		found = append(found, n.faults()...)
	}
	return found
}

// writeAtomically replaces a file that others may be reading.
func writeAtomically(path, text string) error {
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// requestTimeout bounds a request to a node. RAFT.STATUS itself waits half a second for the other
// nodes.
const requestTimeout = 3 * time.Second

// ask runs a command on a node over a new connection from the node's own host.
func ask(ctx context.Context, n *Node, args ...any) (any, error) {
	client := n.Client()
	defer client.Close()
	return client.Do(ctx, args...).Result()
}
