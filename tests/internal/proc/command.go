package proc

import (
	"os/exec"
	"slices"

	"github.com/raftkv/raftkv/tests/support/ports"
)

// Addrs holds the addresses on which a node listens.
type Addrs struct{ RESP, Raft, HTTP string }

// NodeCommand returns the command that runs a node on free loopback ports, with StoreFlags and then flags. It is for
// programs that have no testing.TB; tests use Node.
func NodeCommand(binary, id, dataDir string, flags ...string) (cmd *exec.Cmd, a Addrs, err error) {
	for _, addr := range []*string{&a.RESP, &a.Raft, &a.HTTP} {
		if *addr, err = ports.Find(); err != nil {
			return nil, a, err
		}
	}
	args := []string{"--node-id", id, "--data-dir", dataDir, "--resp-addr", a.RESP, "--raft-addr", a.Raft, "--http-addr", a.HTTP}
	cmd = exec.Command(binary, slices.Concat(args, StoreFlags(), flags)...)
	cmd.Env = Environ()
	return cmd, a, nil
}
