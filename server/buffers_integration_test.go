//go:build integration

package server

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// An idle client holds only its session, and what CLIENT LIST reports.
func TestIdleClientsReturnBuffers(t *testing.T) {
	const clients, session = 40, 8 << 10
	// crypto/tls keeps a record buffer.
	const tlsSession, tlsRecords = 32 << 10, 34 << 10
	rep := strings.Repeat
	value, medium := bulk(rep("v", 200_000)), bulk(rep("m", 12_000))
	set := "*3\r\n" + bulk("SET") + bulk("large") + value
	tests := []struct {
		name, request, reply string
		message              string // published to all clients afterwards
		tls, holds           bool
	}{
		{name: "PING", request: "PING\r\n", reply: "+PONG\r\n"},
		{name: "large reply", request: "GET large\r\n", reply: value},
		{name: "suppressed reply", request: "CLIENT REPLY OFF\r\nGET large\r\nCLIENT REPLY ON\r\n", reply: "+OK\r\n"},
		{name: "large request", request: set, reply: "+OK\r\n"},
		{name: "reply from the log", request: rep("GETEX medium PERSIST\r\nPING\r\n", 8), reply: rep(medium+"+PONG\r\n", 8)},
		{name: "long pipeline", request: rep("DEL a\r\nPING\r\n", 400), reply: rep(":0\r\n+PONG\r\n", 400)},
		{name: "tracked keys", request: "CLIENT TRACKING ON\r\nEXISTS" + rep(" a", 3000) + "\r\n", reply: "+OK\r\n:0\r\n"},
		{name: "publisher", request: rep("PUBLISH c m\r\n", 100), reply: rep(":0\r\n", 100)},
		{name: "subscriber", request: "SUBSCRIBE c\r\n", reply: "*3\r\n" + bulk("subscribe") + bulk("c") + ":1\r\n", message: medium},
		{name: "blocked", request: rep("DEL a\r\n", 400) + "GET large\r\nBLPOP q 0\r\n", reply: rep(":0\r\n", 400) + value},
		{name: "after EXEC", request: "MULTI\r\n" + set + "GET large\r\nEXEC\r\n", reply: "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n" + value},
		{name: "inside MULTI", request: "MULTI\r\n" + rep("DEL a\r\n", 1000), reply: "+OK\r\n" + rep("+QUEUED\r\n", 1000), holds: true},
		{name: "TLS", request: set + "GET large\r\n", reply: "+OK\r\n" + value, tls: true},
	}
	for _, tt := range tier.Sample(3, tests) {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestServer(t)
			admin, dial, allowed, kept := s.dial(), s.dial, session, 1<<10
			admin.roundTrip(set+"*3\r\n"+bulk("SET")+bulk("medium")+medium, "+OK\r\n+OK\r\n")
			if tt.tls {
				addr, config := listenTLS(t, s)
				dial, allowed, kept = func() *client { return dialTLS(t, addr, config) }, tlsSession, tlsRecords
			}
			var all []*client
			for i := range clients {
				all = append(all, dial())
				all[i].send(tt.request)
				all[i].expect(tt.reply)
			}
			if tt.message != "" {
				admin.roundTrip("*3\r\n"+bulk("PUBLISH")+bulk("c")+tt.message, fmt.Sprintf(":%d\r\n", len(all)))
				for _, c := range all {
					c.expect("*3\r\n" + bulk("message") + bulk("c") + tt.message)
				}
			}
			until(t, "the return of the buffers", func() bool { return tt.holds || s.bufferBytes() < clients*kept })
			awaitParked(t)
			connected, reported := retainedHeap(), s.bufferBytes()/clients
			for _, c := range all {
				c.conn.Close()
			}
			until(t, "the disconnects", func() bool { return s.shared.Clients.Len() == 1 })
			held := (connected - retainedHeap()) / clients
			runtime.KeepAlive(all)
			if t.Logf("a client holds %d bytes, and reports %d", held, reported); held > allowed+reported*5/4 || tt.holds && held < reported/2 {
				t.Errorf("want what it reports, plus at most %d", allowed)
			}
		})
	}
}
