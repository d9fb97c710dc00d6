//go:build linux

package network

import (
	"fmt"
	"net"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The sender aborts its connection, so only a held packet can bring the line, not a retransmission.
func TestHeldPacketsArriveLate(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 2)
	got := lines(t, n.Side(1))
	c, err := n.Side(0).DialLocal(t.Context(), fmt.Sprintf("%s:%d", n.Side(1).Host(), port))
	proc.Must(t, err)
	defer c.Close()
	send(t, c, "early")
	arrives(t, got, "early")

	heal, err := n.Impair([]Path{{0, 1}}, Impairment{Hold: true})
	proc.Must(t, err)
	send(t, c, "late")
	lost(t, got)
	proc.Must(t, n.Cut([]Path{{0, 1}, {1, 0}})) // drops the resets
	proc.Must(t, c.(*net.TCPConn).SetLinger(0))
	proc.Must(t, c.Close())
	proc.Must(t, n.Restore([]Path{{0, 1}}))
	proc.Must(t, heal())
	arrives(t, got, "late")
}
