package tunnel

import (
	"io"
	"net"
	"sync"
	"testing"
)

// Clients open connections at the very moment at which the listener stops, as routers do after a goodbye.
func TestDrainAnswersEveryOpenedConnection(t *testing.T) {
	const clients, answer = 8, "bye"
	ln := NewListener()
	near, far := net.Pipe()
	go ln.Serve(far)
	link := NewLink(near)
	defer link.Close()
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() {
				_, _ = io.WriteString(c, answer)
				c.Close()
			}()
		}
	}()

	var started, ended sync.WaitGroup
	started.Add(clients)
	for range clients {
		ended.Go(func() {
			ready := sync.OnceFunc(started.Done)
			defer ready()
			for c, err := link.Open(Origin{ID: 1}); err == nil; c, err = link.Open(Origin{ID: 1}) {
				if got, _ := io.ReadAll(c); string(got) != answer {
					t.Errorf("got %q, want %q", got, answer)
				}
				c.Close()
				ready()
			}
		})
	}
	started.Wait()
	ln.Drain(t.Context())
	ln.Close()
	ended.Wait()
}
