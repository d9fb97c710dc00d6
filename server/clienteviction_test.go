package server

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// limitedClients returns a server with the given maxmemory-clients, and an idle client.
func limitedClients(t *testing.T, limit string) (*testServer, *client) {
	s := newTestServer(t, func(o *Options) { o.DebugCommand = "yes" })
	admin := s.dial()
	admin.roundTrip("CONFIG SET maxmemory 2mb maxmemory-clients "+limit+"\r\n", ok)
	return s, admin
}

func (c *client) wantEvicted(n int) {
	c.t.Helper()
	time.Sleep(time.Second)
	c.wantCount("INFO stats", fmt.Sprintf("evicted_clients:%d\r", n), 1)
}

// queue is like roundTrip, but sends no further command, which a transaction would queue.
func (c *client) queue(raw, want string) {
	c.t.Helper()
	c.send(raw)
	c.expect(want)
}

func TestMaxMemoryClients(t *testing.T) {
	value := bulk(strings.Repeat("v", 100_000))
	var channels strings.Builder
	for i := range 4000 {
		channels.WriteString(bulk(fmt.Sprint(i)))
	}
	for name, request := range map[string]string{
		"unread replies":     "*4\r\n" + bulk("MGET") + strings.Repeat(bulk("k"), 3) + strings.Repeat("MGET k k k\r\n", 100),
		"watched keys":       "*2\r\n" + bulk("WATCH") + value + "SELECT 1\r\n*2\r\n" + bulk("WATCH") + value + "SELECT 2\r\n*2\r\n" + bulk("WATCH") + value,
		"incomplete command": "*5\r\n" + bulk("MSET") + value + value + value,
		"large command":      "*5\r\n" + bulk("MSET") + value + value + value + value,
		"large transaction":  "MULTI\r\n" + strings.Repeat("*3\r\n"+bulk("SET")+bulk("a")+value, 3),
		"subscriptions":      "*4001\r\n" + bulk("SUBSCRIBE") + channels.String(),
		"unread messages":    "SUBSCRIBE c\r\n",
	} {
		for _, tt := range []struct {
			limit, noEvict string
			want           int
		}{{"200kb", "OFF", 1}, {"10%", "OFF", 1}, {"200kb", "ON", 0}, {"0", "OFF", 0}} {
			t.Run(fmt.Sprint(name, tt), simulated(func(t *testing.T) {
				s, admin := limitedClients(t, tt.limit)
				admin.roundTrip("*3\r\n"+bulk("SET")+bulk("k")+value, ok)
				c := s.dial()
				c.roundTrip("CLIENT NO-EVICT "+tt.noEvict+"\r\n", ok)
				_, _ = c.conn.Write([]byte(request)) // it may be evicted already
				time.Sleep(time.Millisecond)
				for range 50 {
					s.shared.PubSub.Deliver([]byte("c"), []byte(value), 0)
				}
				admin.wantEvicted(tt.want)
				admin.wantCount("CLIENT LIST", "id=", 2-tt.want)
				if tt.want == 1 {
					admin.roundTrip("DBSIZE\r\n", ":1\r\n")
				}
			}))
		}
	}
}

func TestLargestClientIsEvictedFirst(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, admin := limitedClients(t, "0")
		small, large, blocked := s.dial(), s.dial(), s.dial()
		small.queue("MULTI\r\n*3\r\n"+bulk("SET")+bulk("small")+bulk(strings.Repeat("v", 100_000)), "+OK\r\n+QUEUED\r\n")
		large.queue("MULTI\r\n*3\r\n"+bulk("SET")+bulk("large")+bulk(strings.Repeat("v", 400_000)), "+OK\r\n+QUEUED\r\n")
		blocked.send("*4\r\n" + bulk("BLPOP") + bulk("list") + bulk(strings.Repeat("k", 200_000)) + bulk("0"))
		admin.roundTrip("CONFIG SET maxmemory-clients 500kb\r\n", ok)
		admin.wantEvicted(1)
		large.expectEOF()
		admin.wantCount("DEBUG CLIENT-EVICTION", `bucket +131072 - +262143: tot-mem: +\d{6}, clients: [12]\n`, 1)
		admin.roundTrip("CONFIG SET maxmemory-clients 1\r\n", ok) // counts as 128kb
		admin.wantEvicted(2)
		blocked.expectEOF()
		small.roundTrip("EXEC\r\n", "*1\r\n+OK\r\n")
		admin.roundTrip("RPUSH list x\r\nLLEN list\r\nEXISTS large\r\n", ":1\r\n:1\r\n:0\r\n")
	})
}

// A pipeline or transaction that waits for the log is not the client's fault, and gets its replies.
func TestCommittingClientIsNotEvicted(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s, admin := limitedClients(t, "0")
		c, set := s.dial(), "*3\r\n"+bulk("SET")+bulk("k")+bulk(strings.Repeat("v", 100_000))
		c.queue("MULTI\r\n"+set+set, "+OK\r\n+QUEUED\r\n+QUEUED\r\n")
		release := s.holdLog()
		c.send("EXEC\r\n")
		time.Sleep(time.Millisecond)
		admin.roundTrip("CONFIG SET maxmemory-clients 128kb\r\n", ok)
		admin.wantEvicted(0)
		release()
		c.expect("*2\r\n+OK\r\n+OK\r\n")
		c.roundTrip(strings.Repeat(set, 20), strings.Repeat(ok, 20))
		c.send("SET before v\r\n*3\r\n" + bulk("SET") + bulk("after") + bulk(strings.Repeat("v", 140_000)))
		c.expect(ok)
		c.expectEOF()
		admin.roundTrip("EXISTS before\r\nEXISTS after\r\n", ":1\r\n:0\r\n")
	})
}
