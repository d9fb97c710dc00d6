//go:build timing

package server

import (
	"context"
	"io"
	"testing"
	"time"
)

// Rejected clients get Redis's error and one second for the handshake, without delaying other
// clients.
func TestTLSClientsAreRejected(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Settings.MaxClients.Store(1) })
	addr, config := listenTLS(t, s)
	first := dialTLS(t, addr, config)
	first.roundTrip("PING\r\n", "+PONG\r\n")
	silent := make([]*client, 3)
	for i := range silent { // silent clients do not delay others
		silent[i] = dialTLS(t, addr, config)
	}
	got, err := io.ReadAll(dialTLS(t, addr, config).conn)
	if err != nil || string(got) != "-ERR max number of clients reached\r\n" {
		t.Errorf("got %q, %v", got, err)
	}
	first.roundTrip("PING\r\n", "+PONG\r\n")
}

// Shutdown does not wait for a client that never starts its handshake.
func TestShutdownWaitsForNoHandshake(t *testing.T) {
	s := newTestServer(t)
	addr, config := listenTLS(t, s)
	dialTLS(t, addr, config)
	c := dialTLS(t, addr, config)
	c.roundTrip("PING\r\n", "+PONG\r\n") // so the earlier connection was accepted too
	// The limit is less than the handshake timeout.
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Errorf("shutdown: %v", err)
	}
}
