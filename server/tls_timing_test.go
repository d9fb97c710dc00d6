//go:build timing

package server

import (
	"context"
	"io"
	"testing"
	"time"
)

// TestTLSClientsAreTurnedAway: refused clients get Redis's error, and the next ones are
// accepted meanwhile. The server gives a refused client one second for its handshake.
func TestTLSClientsAreTurnedAway(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Settings.MaxClients.Store(1) })
	addr, config := secretly(t, s)
	first := dialTLS(t, addr, config)
	first.roundTrip("PING\r\n", "+PONG\r\n")
	silent := make([]*client, 3)
	for i := range silent { // silent clients do not delay others
		silent[i] = dialTLS(t, addr, config)
	}
	got, err := io.ReadAll(dialTLS(t, addr, config).conn)
	if err != nil || string(got) != "-ERR max number of clients reached\r\n" {
		t.Errorf("it was told %q, %v", got, err)
	}
	first.roundTrip("PING\r\n", "+PONG\r\n")
}

// TestShutdownWaitsForNoHandshake: Shutdown does not wait for a client that has connected
// but sends nothing.
func TestShutdownWaitsForNoHandshake(t *testing.T) {
	s := newTestServer(t)
	addr, config := secretly(t, s)
	dialTLS(t, addr, config)
	c := dialTLS(t, addr, config)
	c.roundTrip("PING\r\n", "+PONG\r\n") // so the one before was accepted, too
	// The limit is less than the handshake timeout.
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Errorf("shutdown: %v", err)
	}
}
