package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/settings"
)

// MONITOR shows pipelined and HTTP commands in order, and omits redirected commands.
func TestMonitor(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Now = func() time.Time { return time.Unix(1700000000, 12000) } })
	m, c := s.dial(), s.dial()
	m.send("MONITOR\r\n")
	m.expect("+OK\r\n")
	show := func(from string, lines ...string) {
		t.Helper()
		for _, line := range lines {
			m.expect("+1700000000.000012 [0 " + from + "] " + line + "\r\n")
		}
	}
	c.send("SET k 1\r\nPING\r\nINCR k\r\nMULTI\r\nGET k\r\nEXEC\r\n")
	c.expect("+OK\r\n+PONG\r\n:2\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n2\r\n")
	show(c.conn.LocalAddr().String(), `"SET" "k" "1"`, `"PING"`, `"INCR" "k"`, `"MULTI"`, `"GET" "k"`, `"EXEC"`)
	localDo(t, s, "GET", "k")
	show("http", `"GET" "k"`)
	localDo(t, s, "SET", "long", strings.Repeat("x", 1<<20), "yz")
	show("http", fmt.Sprintf(`"SET" "long" "%s"... (7 more bytes) ... (1 more arguments)`, strings.Repeat("x", 1<<20-7)))
	c.send("BLPOP q 0\r\n") // shown before it blocks, as in Redis
	show(c.conn.LocalAddr().String(), `"BLPOP" "q" "0"`)
	localDo(t, s, "RPUSH", "q", "x")
	c.expect("*2\r\n$1\r\nq\r\n$1\r\nx\r\n")
	show("http", `"RPUSH" "q" "x"`)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.send("GET k\r\nECHO x\r\n")
	show(c.conn.LocalAddr().String(), `"ECHO" "x"`)
}

// A monitor that does not read is disconnected and delays no other client.
func TestMonitorThatDoesNotRead(t *testing.T) {
	limits := settings.DefaultOutputLimits()
	limits.PubSub = settings.OutputLimit{Hard: 1 << 20}
	s := newTestServer(t, func(o *Options) { o.Settings.Output.Store(&limits) })
	m, c := s.dial(), s.dial()
	m.send("MONITOR\r\n")
	until(t, "a monitor", func() bool { return strings.Contains(localDo(t, s, "CLIENT", "LIST"), " flags=O ") })
	value := strings.Repeat("x", 100_000)
	for range 200 {
		c.send("*2\r\n$4\r\nECHO\r\n$100000\r\n" + value + "\r\n")
		c.expect("$100000\r\n" + value + "\r\n")
	}
	until(t, "the end of the monitor", func() bool { return s.shared.Clients.Len() == 1 })
}
