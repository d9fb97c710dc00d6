package server

import (
	"strings"
	"sync"
	"testing"
)

func TestLargeCommandsWaitForMemory(t *testing.T) {
	const size, clients = 3 << 20, 12
	set := "*3\r\n" + bulk("SET") + bulk("k") + bulk(strings.Repeat("x", size))
	for _, tt := range []struct{ name, request, want string }{
		{"commands", set + set, "+OK\r\n+OK\r\n"},
		{"transactions", "MULTI\r\n" + set + set + "EXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestServer(t)
			s.shared.LargeCommands().SetLimit(3 * size)
			var all sync.WaitGroup
			for range clients {
				c := s.dial()
				all.Go(func() { c.roundTrip(tt.request, tt.want) })
			}
			all.Wait()
		})
	}
}

func TestKillEndsAWaitForMemory(t *testing.T) {
	const size = 3 << 20
	s := newTestServer(t)
	budget, admin, c := s.shared.LargeCommands(), s.dial(), s.dial()
	budget.SetLimit(size)
	budget.NewReservation(nil).Resize(size)
	c.send("*2\r\n" + bulk("ECHO") + "$3000000\r\n" + strings.Repeat("x", 1<<20))
	until(t, "the wait", func() bool { return budget.Waiting() == 1 })
	admin.roundTrip("CLIENT KILL TYPE normal\r\n", ":1\r\n")
	until(t, "the end of the wait", func() bool { return budget.Waiting() == 0 })
}
