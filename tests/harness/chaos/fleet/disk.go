//go:build linux

package fleet

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// What may happen to a node's disk: it comes back empty, it is cloned, it is replaced by an older
// copy, or it disappears while the node runs.

// Excuse allows the process to end by itself from now on, because the next fault should make
// it do so.
func (n *Node) Excuse() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.expected = true
}

// Wipe removes the data directory of a node that does not run.
func (n *Node) Wipe() error {
	if n.Running() {
		return fmt.Errorf("%s still runs", n.Name)
	}
	return os.RemoveAll(n.DataDir())
}

// CopyData copies the data directory of a node that does not run, and returns the copy's
// path.
func (n *Node) CopyData() (string, error) {
	if n.Running() {
		return "", fmt.Errorf("%s still runs", n.Name)
	}
	dir, err := os.MkdirTemp(n.opts.Dir, n.ID()+"-copy-")
	if err != nil {
		return "", err
	}
	return dir, copyTree(n.DataDir(), dir)
}

// PutBack replaces the data directory of a node that does not run by a copy. It moves the copy.
func (n *Node) PutBack(copied string) error {
	if err := n.Wipe(); err != nil {
		return err
	}
	return os.Rename(copied, n.DataDir())
}

// copyTree copies the contents of a directory into another one. It keeps holes in files,
// because a log reserves space.
func copyTree(from, to string) error {
	out, err := exec.Command("cp", "-a", "--sparse=always", filepath.Clean(from)+"/.", to).CombinedOutput()
	if err != nil {
		return fmt.Errorf("cp: %w: %s", err, out)
	}
	return nil
}

// Rejoin starts a node with its old id in an empty directory, and makes it ask the members at these
// addresses for admission.
func (n *Node) Rejoin(seeds []string) error {
	n.turn.Lock()
	defer n.turn.Unlock()
	n.Kill()
	if err := n.Wipe(); err != nil {
		return err
	}
	return n.start(joining(seeds))
}

// Twin is a second process with the id of this node and a copy of its data, on the same host
// at other ports. It does not run yet.
func (n *Node) Twin(copied string) *Node {
	return &Node{
		Name: n.Name + "-twin", Index: n.Index, Side: n.Side, opts: n.opts, id: n.ID(), dir: copied, ports: n.ports + twinPorts,
		log: filepath.Join(n.opts.Dir, n.Name+"-twin.log"), clock: n.clock,
	}
}

// twinPorts is how far the ports of a twin lie above the node's.
const twinPorts = 100

// End kills the process and returns what went wrong in it, except that it ended.
func (n *Node) End() error {
	n.Kill()
	var errs []error
	for _, fault := range n.faults() {
		errs = append(errs, errors.New(fault))
	}
	return errors.Join(errs...)
}
