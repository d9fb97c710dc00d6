//go:build linux

package storm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A cluster is the nodes of a scenario.
type cluster struct {
	dir    string
	net    *network.Network
	nodes  []*node        // constant; if a node joins later, it is the last
	groups []*fleet.Fleet // the members, starting with the home group
}

// create prepares the nodes. The caller must close c, even after an error.
func (c *cluster) create(s *Scenario, binary string, enforced bool) (err error) {
	members := s.groups * s.voters
	hosts := members
	if s.has(func(p phase) bool { return p.state == joining }) {
		hosts++
	}
	if c.net, err = network.New(hosts); err != nil {
		return err
	}
	opts := fleet.Options{
		Binary: binary, Release: binary, Dir: c.dir, Forward: true, Volumes: s.needsVolumes(),
		Flags: []string{"--network", "wan"}, Env: []string{"GODEBUG=gctrace=1"},
	}
	if s.archive {
		opts.Flags = append(opts.Flags, "--backup-to", c.archiveDir())
	}
	all, err := fleet.New(c.net, opts)
	if err != nil {
		return err
	}
	for i, server := range all.Nodes {
		settings := s.settings
		if i == members-1 {
			settings = s.last
		}
		n, err := newNode(server, settings, enforced)
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
	}
	all.Nodes = slices.Clip(all.Nodes[:members])
	if c.groups = []*fleet.Fleet{all}; s.groups > 1 {
		c.groups = all.Split(s.voters)
	}
	return os.MkdirAll(c.archiveDir(), 0o700)
}

func (c *cluster) scratchDir() string { return filepath.Join(c.dir, "scratch") }

func (c *cluster) archiveDir() string { return filepath.Join(c.scratchDir(), "backups") }

func (c *cluster) start() error {
	for _, g := range c.groups {
		if err := g.Start(proc.Timeout); err != nil {
			return err
		}
	}
	if len(c.groups) == 1 {
		return nil
	}
	if err := c.groups[0].AddGroups(c.groups[1:]); err != nil {
		return err
	}
	return c.groups[0].AwaitBalanced(recoveryTimeout)
}

// join starts the last node as a new member of the home group.
func (c *cluster) join() error { return c.groups[0].Join(c.nodes[len(c.nodes)-1].Node) }

// active returns the nodes that run and are not paused.
func (c *cluster) active() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return !n.Running() || n.Paused() })
}

// endpoint returns the node and the address for a route.
func (c *cluster) endpoint(via route) (*fleet.Node, string, error) {
	leader, _ := c.groups[0].Leader()
	if leader == nil {
		return nil, "", errors.New("no leader")
	}
	other := leader
	// Use a node other than the leader only if there is one that is an established member, and not just joining.
	if active := c.active(); len(active) > 2 || len(c.groups) > 1 && len(active) > 1 {
		other = active[slices.IndexFunc(active, func(n *node) bool { return n.Node != leader })].Node
	}
	switch via {
	case toLeader:
		return leader, leader.RESPAddr(), nil
	case toReplica:
		return other, other.RESPAddr(), nil
	case toHTTP:
		return other, other.HTTPAddr(), nil
	}
	return other, other.ForwardAddr(), nil
}

// snapshot asks the active nodes for a snapshot, and waits for them. A node that is short of memory may refuse.
func (c *cluster) snapshot(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, proc.Timeout)
	defer cancel()
	var saved sync.WaitGroup
	for _, n := range c.active() {
		saved.Go(func() { _, _ = n.Do(ctx, "RAFT.SNAPSHOT") })
	}
	saved.Wait()
}

// ready returns nil if every member votes and serves linearizable reads.
func (c *cluster) ready() error {
	for _, g := range c.groups {
		for _, n := range g.Nodes {
			if err := n.Ready(); err != nil {
				return fmt.Errorf("%s serves no reads: %w", n.Name, err)
			}
		}
		if err := g.CheckVoters(); err != nil {
			return err
		}
	}
	return nil
}

// check returns the failures of all nodes; see node.check.
func (c *cluster) check() (err error) {
	for _, n := range c.nodes {
		err = errors.Join(err, n.check())
	}
	return err
}

// cpuTime returns the CPU time of the running servers.
func (c *cluster) cpuTime() (total time.Duration) {
	for _, n := range c.nodes {
		total += n.CPUTime()
	}
	return total
}

// close stops all processes. It leaves the logs.
func (c *cluster) close(keepData bool) (err error) {
	for _, n := range c.nodes {
		if err = errors.Join(err, n.close()); !keepData {
			err = errors.Join(err, n.Wipe())
		}
	}
	if !keepData {
		err = errors.Join(err, os.RemoveAll(c.scratchDir()))
	}
	if c.net != nil {
		err = errors.Join(err, c.net.Close())
	}
	return err
}
