//go:build linux

package fleet

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// restoredPortOffset separates a restored node's ports from those of the node on the same host.
const restoredPortOffset = 200

// Run runs a raftkv subcommand on the node's host, with a timeout and the fleet's keys, if any.
func (n *Node) Run(limit time.Duration, args ...string) error {
	_, err := n.subcommand(limit, append(args, n.options().Keys.Flags()...))
	return err
}

// subcommand runs the binary on the node's host, and returns its output.
func (n *Node) subcommand(limit time.Duration, args []string) ([]byte, error) {
	cmd := exec.Command(n.opts.Binary, args...)
	cmd.Env = proc.Environ()
	if n.opts.Password != "" {
		cmd.Env = append(cmd.Env, "REDISCLI_AUTH="+n.opts.Password)
	}
	out, err := n.run(cmd, limit)
	if err != nil {
		return nil, fmt.Errorf("raftkv %s: %w", args[0], err)
	}
	return out, nil
}

// Backup writes a backup of the cluster through this node.
func (n *Node) Backup(file string, limit time.Duration) error {
	return n.Run(limit, append([]string{"backup", file, "--node", n.RESPAddr()}, n.opts.Certs.clientFlags()...)...)
}

// StartFailure runs a stopped node with extra flags that it should refuse, and returns an error with its output. A node
// that accepts them is killed after the limit.
func (n *Node) StartFailure(limit time.Duration, extra ...string) error {
	cmd, err := n.command(extra)
	if err != nil {
		return err
	}
	_, err = n.run(cmd, limit)
	return err
}

// run runs a process on the node's host, and returns its output. An error includes the output.
func (n *Node) run(cmd *exec.Cmd, limit time.Duration) ([]byte, error) {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := n.Side.Start(cmd); err != nil {
		return nil, err
	}
	defer time.AfterFunc(limit, func() { cmd.Process.Kill() }).Stop()
	if err := cmd.Wait(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out.Bytes())
	}
	return out.Bytes(), nil
}

// Restored starts a single-node cluster from a backup on this node's host and waits until it
// serves. Only one may run at a time. The flags are for raftkv restore.
func (n *Node) Restored(file string, limit time.Duration, flags ...string) (*Node, error) {
	opts := n.options()
	opts.Env, opts.Flags, opts.Wrapper, opts.Release = nil, nil, nil, "" // planted bugs and limits apply only to the cluster under test
	restored := &Node{
		Process: newProcess("restored", opts.Dir, n.Side),
		Index:   n.Index, Side: n.Side, opts: opts, id: "restored-" + n.Name, dir: file + ".data", portOffset: restoredPortOffset,
	}
	if err := n.Run(limit, append([]string{"restore", file, "--node-id", restored.id, "--data-dir", restored.dir}, flags...)...); err != nil {
		return nil, err
	}
	err := restored.Start()
	if err == nil {
		err = restored.Await(limit, restored.Ready)
	}
	if err != nil {
		return nil, errors.Join(err, restored.Stop())
	}
	return restored, nil
}
