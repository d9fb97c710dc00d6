package forward

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const numNodes = 3

// cluster is a set of processes in forwarding mode.
type cluster struct {
	binary, dir string
	routed      bool
	nodes       []*node // clients use the first numNodes
}

type node struct {
	proc.Process
	proc.Addrs
}

// startCluster builds raftkv, starts the nodes, and waits until all are voters.
func startCluster(routed bool) (*cluster, error) {
	binary := os.Getenv(proc.BinaryEnv)
	if binary == "" {
		var err error
		if binary, err = proc.Binary(""); err != nil {
			return nil, err
		}
	}
	dir, err := os.MkdirTemp("", "raftkv-forward-")
	if err != nil {
		return nil, err
	}
	c := &cluster{binary: binary, dir: dir, routed: routed}
	start := c.startGroup
	if routed {
		start = c.startGroups
	}
	if err := start(); err != nil {
		err = fmt.Errorf("%w\n%s", err, c.nodes[len(c.nodes)-1].LogTail(5))
		c.stop()
		return nil, err
	}
	return c, nil
}

func (c *cluster) startGroup() error {
	err := c.add("FLUSHALL")
	for err == nil && len(c.nodes) < numNodes {
		err = c.add("FLUSHALL", "--join", c.nodes[0].Raft)
	}
	return err
}

// add starts a node, and waits until the command probe succeeds there.
func (c *cluster) add(probe string, flags ...string) error {
	name := fmt.Sprint("node", len(c.nodes)+1)
	n := &node{Process: proc.Process{Name: name, LogPath: filepath.Join(c.dir, name+".log")}}
	c.nodes = append(c.nodes, n)
	cmd, addrs, err := proc.NodeCommand(c.binary, name, filepath.Join(c.dir, name), append([]string{"--follower-mode", "forward", "--network", "wan"}, flags...)...)
	if err != nil {
		return err
	}
	n.Addrs = addrs
	if err := n.Launch(cmd); err != nil {
		return err
	}
	return n.await(probe)
}

// await repeats a command until it succeeds.
func (n *node) await(line string) error {
	return n.Await(proc.Timeout, func() error {
		conn, err := dial("tcp", n.RESP)
		if err != nil {
			return err
		}
		defer conn.Close()
		v, err := conn.do(line)
		return errors.Join(err, v.Err())
	})
}

func (c *cluster) stop() {
	for _, n := range c.nodes {
		n.KillProcess()
	}
	os.RemoveAll(c.dir)
}
