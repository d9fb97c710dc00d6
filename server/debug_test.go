package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
)

func allowDebug(o *Options) { o.DebugCommand = "yes" }

func TestDebugIsGated(t *testing.T) {
	for setting, allowed := range map[string]bool{"": false, "no": false, "local": true, "yes": true} {
		s := newTestServer(t, func(o *Options) { o.DebugCommand = setting })
		denied := "-" + string(errDebugDenied) + "\r\n"
		c := s.dial() // loopback
		for line, want := range map[string]string{"DEBUG SLEEP 0": "+OK\r\n", "debug object k": "-ERR no such key\r\n"} {
			if !allowed {
				want = denied
			}
			c.roundTrip(line+"\r\n", want)
		}
		if got := localDo(t, s, "DEBUG", "DIGEST"); (got == denied) == (setting == "yes") {
			t.Errorf("%q, from an unknown address: %q", setting, got)
		}
		want := "*2\r\n$20\r\nenable-debug-command\r\n"
		if got := localDo(t, s, "CONFIG", "GET", "enable-debug-command"); !strings.HasPrefix(got, want) || !strings.Contains(got, setting) {
			t.Errorf("%q: CONFIG GET %q", setting, got)
		}
	}
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("MULTI\r\nDEBUG DIGEST\r\nEXEC\r\n", "+OK\r\n-"+string(errDebugDenied)+"\r\n-EXECABORT Transaction discarded because of previous errors.\r\n")
}

func TestDebugProtocol3(t *testing.T) {
	s := newTestServer(t, allowDebug)
	s.dial().roundTrip("HELLO 3\r\nDEBUG PROTOCOL attrib\r\nDEBUG PROTOCOL push\r\nDEBUG PROTOCOL bignum\r\n", hello3+
		"|1\r\n$14\r\nkey-popularity\r\n*2\r\n$7\r\nkey:123\r\n:90\r\n$39\r\nSome real reply following the attribute\r\n"+
		">2\r\n$16\r\nserver-cpu-usage\r\n:42\r\n$40\r\nSome real reply following the push reply\r\n"+
		"(1234567999999999999999999999999999999\r\n")
}

// No client is served during DEBUG SLEEP.
func TestDebugSleep(t *testing.T) { simulate(t, testDebugSleep) }

func testDebugSleep(t *testing.T) {
	s := newTestServer(t, allowDebug)
	other, sleeper := s.dial(), s.dial()
	other.roundTrip("PING\r\n", "+PONG\r\n")
	const sleep = 300 * time.Millisecond
	start := time.Now()
	sleeper.send("DEBUG SLEEP 0.3\r\n")
	until(t, "it sleeps", func() bool { return s.shared.Sleep.Active() })
	other.roundTrip("PING\r\n", "+PONG\r\n")
	if took := time.Since(start); took < sleep {
		t.Errorf("another client was answered after %v", took)
	}
	sleeper.expect("+OK\r\n")
	if s.shared.Sleep.Active() {
		t.Error("still sleeping")
	}
}

// Shutdown interrupts DEBUG SLEEP.
func TestDebugSleepEnds(t *testing.T) {
	s := newTestServer(t, allowDebug)
	s.dial().send("DEBUG SLEEP 1e9\r\n")
	until(t, "it sleeps", func() bool { return s.shared.Sleep.Active() })
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit(t))
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Error(err)
	}
}

func TestDebugPopulate(t *testing.T) {
	s := newTestServer(t, allowDebug)
	c := s.dial()
	c.roundTrip("SET key:7 mine\r\nDEBUG POPULATE 3000\r\nDBSIZE\r\nMGET key:7 key:2999\r\n",
		"+OK\r\n+OK\r\n:3000\r\n*2\r\n$4\r\nmine\r\n$10\r\nvalue:2999\r\n")
	c.roundTrip("SELECT 2\r\nDEBUG POPULATE 2 p 3\r\nGET p:1\r\n", "+OK\r\n+OK\r\n$3\r\nval\r\n")
	for _, size := range []string{"16777216", "99999999999", "9223372036854775806", "9223372036854775807"} {
		c.roundTrip("DEBUG POPULATE 1 p "+size+"\r\n", "-ERR command exceeds the maximum size of 16777216 bytes\r\n")
	}
	c.roundTrip("MULTI\r\nDEBUG POPULATE 5 queued\r\nEXISTS queued:1\r\nEXEC\r\nEXISTS queued:1\r\n",
		"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n-"+string(errPopulateQueued)+"\r\n:0\r\n:0\r\n")
	c.roundTrip("CONFIG SET maxmemory 100000\r\nDEBUG POPULATE 3000 other\r\n", "+OK\r\n-OOM command not allowed when used memory > 'maxmemory'.\r\n")
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.roundTrip("DEBUG POPULATE 3000 other\r\n", "-MOVED 0 127.0.0.1:6380\r\n")
}

// A forwarding port forwards the writes, whichever mode the node's main port has.
func TestDebugPopulateOnForwardingPort(t *testing.T) {
	s := newTestServer(t, allowDebug)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	s.dialPort(forwardPort).roundTrip("DEBUG POPULATE 3\r\nDBSIZE\r\n", "+OK\r\n:3\r\n")
}

// The reloaded state equals the old state, and replaces it only if nothing was applied in between.
func TestDebugReload(t *testing.T) {
	s := newTestServer(t, allowDebug)
	c := s.dial()
	c.roundTrip("SET a 1\r\nHSET h f v\r\nSADD s a b\r\nPEXPIRE s 100000\r\n", "+OK\r\n:1\r\n:2\r\n:1\r\n")
	before := s.shared.Machine.Digest()
	c.roundTrip("DEBUG RELOAD\r\nGET a\r\nSET a 2\r\nGET a\r\n", "+OK\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n")
	c.roundTrip("SET a 1\r\n", "+OK\r\n")
	if s.shared.Machine.Digest() == before {
		t.Error("two writes left no trace") // the digest covers versions and the log position
	}
	c.roundTrip("DEBUG RELOAD NOSAVE\r\n", "-"+string(errReloadNothing)+"\r\n")
	snap := s.shared.Machine.Snapshot()
	defer snap.Release()
	c.roundTrip("SET a 3\r\n", "+OK\r\n")
	if s.shared.Machine.ReplaceAt(s.shared.Machine, snap.Position()) {
		t.Error("a state took the place of a newer one")
	}
}

func TestDebugActiveExpire(t *testing.T) {
	s := newTestServer(t, allowDebug)
	for _, tt := range []struct {
		arg  string
		want int64
	}{{"0", 0}, {"1", 1}, {"x", 0}, {"2", 1}} {
		if got := localDo(t, s, "DEBUG", "SET-ACTIVE-EXPIRE", tt.arg); got != "+OK\r\n" {
			t.Errorf("%s: %q", tt.arg, got)
		}
		if got := s.shared.Machine.Setting(system.ActiveExpire); got != tt.want {
			t.Errorf("%s: the setting is %d", tt.arg, got)
		}
	}
	if got := localDo(t, s, "CONFIG", "GET", system.ActiveExpire); got != "*0\r\n" {
		t.Errorf("CONFIG shows it: %q", got)
	}
}

func TestDebugCrash(t *testing.T) {
	how := ""
	s := newTestServer(t, allowDebug, func(o *Options) { o.Crash = func(h string) { how = h } })
	localDo(t, s, "DEBUG", "panic")
	if how != "PANIC" {
		t.Errorf("Crash called with %q", how)
	}
	if got := localDo(t, s, "DEBUG", "PANIC", "x"); !strings.HasPrefix(got, "-ERR unknown subcommand or wrong number") {
		t.Error(got)
	}
}

// Every unsupported DEBUG subcommand gives a reason, whatever its arguments.
func TestDebugUnsupported(t *testing.T) {
	s := newTestServer(t, allowDebug)
	for _, line := range []string{"DEBUG LOADAOF", "DEBUG MALLCTL x", "DEBUG CLUSTERLINK KILL ALL x", "DEBUG REPLYBUFFER RESIZING 0"} {
		if got := localDo(t, s, strings.Fields(line)...); !strings.HasPrefix(got, "-ERR "+strings.Join(strings.Fields(line)[:2], " ")+" is not available: ") {
			t.Errorf("%s: %q", line, got)
		}
	}
	if got := localDo(t, s, "DEBUG", "STRINGMATCH-TEST"); !strings.HasPrefix(got, "+") {
		t.Error(got)
	}
	if got := localDo(t, s, "DEBUG", "JMAP"); !strings.Contains(got, "all objects: ") || strings.Contains(got, "all objects: 0") {
		t.Error(got)
	}
	if got := localDo(t, s, "COMMAND", "LIST", "FILTERBY", "PATTERN", "debug*"); got != "*1\r\n$5\r\ndebug\r\n" {
		t.Errorf("COMMAND shows %q", got)
	}
}

// MEMORY HELP lists both session and data subcommands.
func TestMemoryHelp(t *testing.T) {
	s := newTestServer(t)
	help := localDo(t, s, "MEMORY", "HELP")
	for _, name := range []string{"DOCTOR", "MALLOC-STATS", "PURGE", "STATS", "USAGE <key> [SAMPLES <count>]"} {
		if !strings.Contains(help, "+"+name+"\r\n") {
			t.Errorf("no %s in %s", name, help)
		}
	}
	if got := localDo(t, s, "MEMORY", "NOSUCH"); got != "-ERR unknown subcommand 'NOSUCH'. Try MEMORY HELP.\r\n" {
		t.Error(got)
	}
	s.dial().roundTrip("MEMORY USAGE k\r\nMEMORY PURGE\r\nMEMORY USAGE k\r\n", "$-1\r\n+OK\r\n$-1\r\n")
}

func TestMemoryStats(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SET k v\r\n", "+OK\r\n")
	got := localDo(t, s, "MEMORY", "STATS")
	for _, name := range []string{"peak.allocated", "keys.count\r\n:1\r\n", "dataset.bytes", "rss-overhead.ratio", "fragmentation.bytes"} {
		if !strings.Contains(got, name) {
			t.Errorf("no %q in %s", name, got)
		}
	}
}
