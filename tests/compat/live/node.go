package live

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/internal/script"
)

// Node is a single-node cluster for use outside tests.
type Node struct {
	proc.Process
	addr, dir string
}

// StartNode builds raftkv, starts a node, and waits until it is ready.
func StartNode() (*Node, error) {
	dir, err := os.MkdirTemp("", "raftkv-compat-")
	if err != nil {
		return nil, err
	}
	n := &Node{Process: proc.Process{Name: "node1", LogPath: filepath.Join(dir, "log")}, dir: dir}
	if err := n.start(); err != nil {
		err = errors.Join(err, errors.New(n.LogTail(5)))
		n.Stop()
		return nil, err
	}
	return n, nil
}

func (n *Node) start() error {
	binary, err := proc.Binary("")
	if err != nil {
		return err
	}
	cmd, addrs, err := proc.NodeCommand(binary, n.Name, filepath.Join(n.dir, "data"), "--enable-debug-command", "yes")
	if err != nil {
		return err
	}
	n.addr = addrs.RESP
	if err := n.Launch(cmd); err != nil {
		return err
	}
	return n.Await(proc.Timeout, func() error {
		c, err := n.Dial("")
		if err != nil {
			return err
		}
		defer c.Close()
		v, err := c.Do(2, []string{"FLUSHALL"})
		return errors.Join(err, v.Err())
	})
}

// Stop stops the node and removes its files.
func (n *Node) Stop() {
	n.KillProcess()
	os.RemoveAll(n.dir)
}

// Dial connects a client.
func (n *Node) Dial(string) (*script.Conn, error) { return script.Dial("tcp", n.addr) }

// Orderly returns false, because the node writes to clients concurrently.
func (n *Node) Orderly() bool { return false }
