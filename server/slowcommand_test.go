package server

import (
	"strings"
	"testing"
	"time"
)

// Only the slow command of a pipeline or transaction is reported as slow by SLOWLOG, LATENCY and
// commandstats.
func TestSlowCommandAttribution(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Now = func() time.Time { return time.Unix(1700000000, 0) } })
	at := int64(0)
	s.shared.Machine.SetClock(func() int64 { // each command that is timed takes 50 ms
		at += int64(50 * time.Millisecond)
		return at
	})
	c := s.dial()
	c.roundTrip("CONFIG SET slowlog-log-slower-than 40000 latency-monitor-threshold 40\r\n", "+OK\r\n")
	c.roundTrip("SET a 1\r\nINCR a\r\nKEYS *\r\nGET a\r\n", "+OK\r\n:2\r\n*1\r\n$1\r\na\r\n$1\r\n2\r\n")
	c.roundTrip("MULTI\r\nSET a 1\r\nPING\r\nKEYS x\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+PONG\r\n*0\r\n")
	c.roundTrip("GET a\r\nKEYS y\r\n", "$1\r\n1\r\n*0\r\n") // only reads
	log := localDo(t, s, "SLOWLOG", "GET")
	if n := strings.Count(log, ":50000\r\n"); n != 3 || strings.Count(log, "KEYS") != 3 || !strings.HasPrefix(log, "*3\r\n") {
		t.Errorf("the slow log has %q", log)
	}
	got := infoFields(t, s, "commandstats")
	if !strings.HasPrefix(got["cmdstat_keys"], "calls=3,usec=150000,") || !strings.HasPrefix(got["cmdstat_set"], "calls=2,usec=0,") {
		t.Errorf("commandstats: %v", got)
	}
	if e, ok := s.shared.Latency.Event("command"); !ok || e.Worst != 50 {
		t.Errorf("LATENCY knows %+v", e)
	}
	if _, ok := s.shared.Latency.Event("fast-command"); ok {
		t.Error("a fast command is said to be slow")
	}
}
