//go:build integration || timing

package cluster

import (
	"net"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/delay"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// startDelayProxy starts a proxy that reaches target with the given round trip, and returns its address.
func startDelayProxy(t *testing.T, target string, roundTrip time.Duration) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	proc.Must(t, err)
	t.Cleanup(func() { ln.Close() })
	go delay.Serve(ln, target, roundTrip)
	return ln.Addr().String()
}
