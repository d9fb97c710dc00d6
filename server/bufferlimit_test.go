package server

import (
	"strings"
	"testing"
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
