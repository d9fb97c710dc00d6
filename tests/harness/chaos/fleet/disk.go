//go:build linux

package fleet

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/raftkv/raftkv/tests/harness/chaos/volume"
)

// Disk faults: a data directory is wiped, cloned, rolled back to an older copy, or removed while
// the node runs.

// Outputs names a directory in Options.Dir. Nodes with Options.Stalls use it for the files outside their data
// directories, such as their logs. The volume.Place.File of each such file starts with Outputs.
const Outputs = "outputs"

// mountVolumes chooses where the node's data directories and its log are.
func (n *Node) mountVolumes() error {
	if n.dataRoot = n.opts.Dir; !n.opts.Volumes {
		return nil
	}
	n.dataRoot = filepath.Join(n.opts.Dir, n.Name+".volume")
	if n.opts.Stalls {
		n.Stalls = new(volume.Stalls)
		outputs := filepath.Join(n.opts.Dir, Outputs)
		n.LogPath = filepath.Join(outputs, n.Name+".log")
		if _, err := n.mount(outputs, volume.Options{Stalls: n.Stalls, Name: Outputs, Shared: true}); err != nil {
			return err
		}
	}
	var err error
	n.Volume, err = n.mount(n.dataRoot, volume.Options{Stalls: n.Stalls, Name: "disk"})
	return err
}

func (n *Node) mount(dir string, o volume.Options) (v *volume.Volume, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	err = n.Side.OnHost(func() (err error) {
		v, err = volume.Mount(dir, o)
		return err
	})
	return v, err
}

// logThroughVolume wraps cmd in a shell that opens the log on the node's host, so that writes to the log go through the
// volume and can stall. A file that this process opened would bypass the volume.
func (n *Node) logThroughVolume(cmd *exec.Cmd) {
	cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `exec "$@" >>"$0" 2>&1`, n.LogPath}, cmd.Args...)
}

// MarkDiverged leaves the file that an audit leaves on a node whose state differs. It takes effect at the next start.
func (n *Node) MarkDiverged() error {
	return os.WriteFile(filepath.Join(n.DataDir(), "diverged.json"), []byte(`{"index":1}`), 0o600)
}

// Wipe removes the data directory of a stopped node.
func (n *Node) Wipe() error {
	if n.Running() {
		return fmt.Errorf("%s still runs", n.Name)
	}
	return os.RemoveAll(n.DataDir())
}

// CopyData copies the data directory of a stopped node and returns the copy's path.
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

// ReplaceData moves a copy into the place of a stopped node's data directory.
func (n *Node) ReplaceData(copied string) error {
	if err := n.Wipe(); err != nil {
		return err
	}
	return os.Rename(copied, n.DataDir())
}

// copyTree copies a directory's contents. It preserves holes, because the log preallocates space.
func copyTree(from, to string) error {
	out, err := exec.Command("cp", "-a", "--sparse=always", filepath.Clean(from)+"/.", to).CombinedOutput()
	if err != nil {
		return fmt.Errorf("cp: %w: %s", err, out)
	}
	return nil
}

// Rejoin starts the node with its old ID and an empty directory, joining through seeds.
func (n *Node) Rejoin(seeds []string) error {
	n.startMu.Lock()
	defer n.startMu.Unlock()
	n.Kill()
	if err := n.Wipe(); err != nil {
		return err
	}
	return n.start(joinFlags(seeds))
}

// Clone returns an unstarted node with the same ID and host as n, a copy of its data, and different
// ports.
func (n *Node) Clone(copied string) *Node {
	opts := n.options()
	opts.Wrapper = nil // the clone must not use up the original's memory limit
	return &Node{
		Process: newProcess(n.Name+"-twin", n.opts.Dir, n.Side), clock: n.clock, group: n.group,
		Index: n.Index, Side: n.Side, opts: opts, id: n.ID(), dir: copied, portOffset: n.portOffset + clonePortOffset,
	}
}

// clonePortOffset separates a clone's ports from the original's.
const clonePortOffset = 100

// Stop kills the process and returns its failures, other than having exited.
func (n *Node) Stop() error {
	n.Kill()
	var errs []error
	for _, fault := range n.faults() {
		errs = append(errs, errors.New(fault))
	}
	return errors.Join(errs...)
}
