package server

import (
	"strings"
	"sync"
	"testing"
	"time"
)

func TestClientBuffersAreBounded(t *testing.T) {
	const clients, requests, limit = 40, 384 << 10, 1 << 20
	value := bulk(strings.Repeat("v", 100_000))
	for name, request := range map[string]string{
		"unread replies":      strings.Repeat("GET k\r\nPING\r\n", 200),
		"queued commands":     "MULTI\r\n" + strings.Repeat("DEL a\r\n", 1000),
		"watched keys":        "*2\r\n" + bulk("WATCH") + value,
		"incomplete commands": "*3\r\n" + bulk("SET") + value,
		"blocked commands":    "*3\r\n" + bulk("BLPOP") + value + bulk("0"),
		"unread messages":     "SUBSCRIBE c\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t)
			other := s.dial()
			other.roundTrip("*3\r\n"+bulk("SET")+bulk("k")+value, "+OK\r\n")
			s.LimitRequests(requests)
			var all []*client
			for i := range clients {
				all = append(all, s.dial())
				_, _ = all[i].conn.Write([]byte(request)) // it may be shed already
			}
			until(t, "shedding", func() bool {
				s.shared.PubSub.Deliver([]byte("c"), []byte(value), 0)
				return s.shared.Stats.EvictedClients.Load() >= clients/2 && s.bufferBytes() < 2*limit
			})
			other.roundTrip("EXISTS k\r\n", ":1\r\n")
			for _, c := range all {
				c.conn.Close()
			}
			until(t, "an empty budget", func() bool { return s.shared.BufferBudget().Used() == 0 })
		})
	}
}

// holdLog keeps entries from being applied until release is called.
func (s *testServer) holdLog() (release func()) {
	gate := make(chan struct{})
	s.fake.set(func(f *fake) { f.gate = gate })
	release = sync.OnceFunc(func() { close(gate) })
	s.t.Cleanup(release)
	return release
}

func TestBurstOfWritersIsSlowed(t *testing.T) {
	const clients, limit = 50, 30 << 20
	set := []byte("*3\r\n" + bulk("SET") + bulk("k") + bulk(strings.Repeat("v", 900_000)))
	for _, transport := range []string{"TCP", "TLS"} {
		t.Run(transport, func(t *testing.T) {
			s := newTestServer(t)
			budget, dial := s.shared.BufferBudget(), s.dial
			if transport == "TLS" {
				addr, config := listenTLS(t, s)
				dial = func() *client { return dialTLS(t, addr, config) }
			}
			budget.SetLimit(limit)
			var all []*client
			for range clients {
				all = append(all, dial())
			}
			for range 2 { // the second burst starts with large buffers
				release := s.holdLog()
				for _, c := range all {
					go func() { _, _ = c.conn.Write(set) }() // an error shows as a missing reply
				}
				until(t, "a backlog", func() bool { return budget.Used() > limit/3*2 })
				// Small commands pass, while the writers have time to overrun. The server admits one more writer for each
				// second that the log is held, so a slow machine sends fewer commands.
				for i, start := 0, time.Now(); i < 200 && time.Since(start) < time.Second; i++ {
					c := s.dial()
					c.roundTrip("PING\r\n", "+PONG\r\n")
					c.conn.Close()
				}
				if used := budget.Used(); used > limit+limit/4 {
					t.Errorf("buffers take %d bytes, with a limit of %d", used, limit)
				}
				release()
				for _, c := range all {
					c.expect("+OK\r\n")
				}
			}
		})
	}
}

func TestProposedWriteIsNotShed(t *testing.T) {
	s := newTestServer(t)
	c, release := s.dial(), s.holdLog()
	s.fake.queue <- nil // waits at the gate, so that the write stays in the queue
	until(t, "an empty queue", func() bool { return len(s.fake.queue) == 0 })
	c.send("*3\r\n" + bulk("SET") + bulk("k") + bulk(strings.Repeat("v", 100_000)))
	until(t, "the proposal", func() bool { return len(s.fake.queue) == 1 })
	s.ShedClients(0)
	release()
	c.expect("+OK\r\n")
	if n := s.shared.Stats.EvictedClients.Load(); n != 0 {
		t.Errorf("%d clients evicted, want 0", n)
	}
}
