package server

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/observe/metrics"
	"github.com/raftkv/raftkv/server/observe/slowlog"
)

func TestCollectMetrics(t *testing.T) {
	s := newTestServer(t)
	r := metrics.New()
	r.Register(func(out metrics.Scrape) { s.CollectMetrics(out, func() bool { return false }) })
	want := func(lines ...string) {
		t.Helper()
		w := httptest.NewRecorder()
		r.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		for _, line := range lines {
			if !strings.Contains(w.Body.String(), "\nraftkv_"+line+"\n") {
				t.Errorf("status %d, no line %q", w.Code, line)
			}
		}
	}
	want(`errors_total{code="OOM"} 0`, "maxmemory_bytes 0", "imports_open 0", "import_exclusive 0")
	c := s.dial()
	for _, line := range []string{
		"SET a x", "GET a", "GET b", "GET c", "INCR a", "AUTH nobody wrong", `EVAL "return redis.error_reply('MINE x')" 0`,
		"CONFIG SET maxmemory 1", "SET b 1", "CONFIG RESETSTAT",
	} {
		c.send(line + "\r\nECHO done\r\n")
		c.readUntil("done\r\n")
		c.seen.Reset()
	}
	want(`commands_total{command="get"} 3`, `command_seconds_count{command="get"} 3`, `commands_total{command="config"} 2`,
		`command_errors_total{command="incr"} 1`, `command_errors_total{command="set"} 1`, "read_seconds_count 3",
		`errors_total{code="OOM"} 1`, `errors_total{code="ERR"} 1`, `errors_total{code="other"} 1`, `acl_denials_total{reason="auth"} 1`,
		"keyspace_hits_total 1", "keyspace_misses_total 2", "maxmemory_bytes 1", `keys{db="0"} 1`, "connections 1", "connections_accepted_total 1")

	c.roundTrip("CONFIG SET maxmemory 0\r\nDEL a\r\n", "+OK\r\n:1\r\n")
	if got := localDo(t, s, "RAFT.IMPORT", "OPEN", "i", "me", "EXCLUSIVE"); got[0] == '-' {
		t.Fatal(got)
	}
	want("imports_open 1", "import_exclusive 1")
}

func TestRaftSlowlog(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Settings.SlowlogThreshold.Store(0) })
	c := s.dial()
	c.roundTrip("CLIENT SETNAME app\r\n", "+OK\r\n")
	c.roundTrip("GET "+strings.Repeat("k", 130)+"\r\nGET b\r\n", "$-1\r\n$-1\r\n")
	got := s.SlowRequests()
	if len(got) != 1 || got[0].Commands != 2 || got[0].Name != "app" || got[0].Stages[slowlog.Quorum]+got[0].Stages[slowlog.Apply] != got[0].Took {
		t.Fatalf("got %+v, want one request with two reads", got)
	}
	if reply := localDo(t, s, "RAFT.SLOWLOG"); !strings.HasPrefix(reply, "*1\r\n*18\r\n") || !strings.Contains(reply, "quorum") {
		t.Errorf("got %q", reply)
	}
	c.roundTrip("RAFT.SLOWLOG 0\r\n", "*0\r\n")
	c.roundTrip("RAFT.SLOWLOG -2\r\n", "-ERR count should be greater than or equal to -1\r\n")
	c.roundTrip("RAFT.SLOWLOG 1 2\r\n", "-ERR wrong number of arguments for 'raft.slowlog' command\r\n")
	c.roundTrip("SLOWLOG RESET\r\nRAFT.SLOWLOG -1\r\n", "+OK\r\n*0\r\n")
	c.roundTrip("CONFIG SET slowlog-max-len 0\r\nGET a\r\nRAFT.SLOWLOG\r\n", "+OK\r\n$-1\r\n*0\r\n")
}
