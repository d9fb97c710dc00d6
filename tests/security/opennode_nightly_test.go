//go:build nightly

package security

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The release with cluster version 13 cannot share its password, but says that it has one.
func TestForgottenPasswordBesideAnOlderBinary(t *testing.T) {
	t.Parallel()
	closed := nodeWith(t, "node1", "--requirepass", password)
	closed.Binary = proc.BuildVersion13(t)
	awaitReply(t, closed.Start().WaitReady(proc.Timeout), "OK", "SET", "k", "v")
	open := nodeWith(t, "node2", "--join", closed.Raft).Start().WaitReady(proc.Timeout)
	wantClosed(t, open)
	closed.Binary = proc.Build(t)
	restart(closed)
	awaitReply(t, open, "v", "GET", "k")
	wantClosed(t, open)
}
