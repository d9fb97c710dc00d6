//go:build linux

package fleet

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// restoredPortOffset separates a restored node's ports from those of the node on the same host.
const restoredPortOffset = 200

// Run runs a raftkv subcommand on the node's host, with a timeout and the fleet's keys, if any.
func (n *Node) Run(limit time.Duration, args ...string) error {
	var out bytes.Buffer
	cmd := exec.Command(n.opts.Binary, append(args, n.opts.Keys.Flags()...)...)
	cmd.Stdout, cmd.Stderr, cmd.Env = &out, &out, append(proc.Environ(), "REDISCLI_AUTH="+n.opts.Password)
	if err := n.Side.Start(cmd); err != nil {
		return err
	}
	defer time.AfterFunc(limit, func() { cmd.Process.Kill() }).Stop()
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("raftkv %s: %w: %s", args[0], err, out.Bytes())
	}
	return nil
}

// Restored starts a single-node cluster from a backup on this node's host and waits until it
// serves. Only one may run at a time. The flags are for raftkv restore.
func (n *Node) Restored(file string, limit time.Duration, flags ...string) (*Node, error) {
	opts := n.opts
	opts.Env, opts.Flags = nil, nil // planted bugs and limits apply only to the cluster under test
	restored := &Node{
		Name: "restored", Index: n.Index, Side: n.Side, opts: opts, id: "restored", dir: file + ".data", portOffset: restoredPortOffset,
		log: filepath.Join(opts.Dir, "restored.log"),
	}
	if err := n.Run(limit, append([]string{"restore", file, "--node-id", restored.id, "--data-dir", restored.dir}, flags...)...); err != nil {
		return nil, err
	}
	err := restored.Start()
	if err == nil {
		err = proc.Poll(limit, restored.Ready)
	}
	if err != nil {
		return nil, errors.Join(err, restored.Stop())
	}
	return restored, nil
}
