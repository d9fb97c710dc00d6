package server

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/settings"
)

// Texts recorded from redis-server 7.0.15, except for settings that are fixed here.
func TestConfig(t *testing.T) {
	c := newTestServer(t).dial()
	failed := func(name, why string) string {
		return "-ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + why + "\r\n"
	}
	for _, tt := range []struct{ in, want string }{
		{"CONFIG GET save AppendOnly save", "*4\r\n$10\r\nappendonly\r\n$2\r\nno\r\n$4\r\nsave\r\n$0\r\n\r\n"},
		{"CONFIG GET maxmemory-[cp]*", "*4\r\n" + bulk("maxmemory-clients") + bulk("0") + bulk("maxmemory-policy") + bulk("noeviction")},
		{"CONFIG GET databases", "*2\r\n$9\r\ndatabases\r\n$2\r\n16\r\n"},
		{"CONFIG SET timeout 1 maxclients", "-ERR syntax error\r\n"},
		{"CONFIG SET timeout 5 nosuch 3", "-ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'\r\n"},
		{"CONFIG SET databases 4", failed("databases", "can't set immutable config")},
		{`CONFIG SET save "" maxmemory-policy noeviction appendonly NO`, "+OK\r\n"},
		{"CONFIG SET maxmemory 1x", failed("maxmemory", "argument must be a memory value")},
		{"CONFIG SET maxmemory -1", failed("maxmemory", "argument must be a memory value")},
		{"CONFIG SET maxmemory 100mb", "+OK\r\n"},
		{"CONFIG GET maxmemory", "*2\r\n" + bulk("maxmemory") + bulk("104857600")},
		{`CONFIG SET maxmemory ""`, "+OK\r\n"},
		{"CONFIG GET maxmemory", "*2\r\n" + bulk("maxmemory") + bulk("0")},
		{"CONFIG SET maxmemory-policy NOEVICTION", "+OK\r\n"},
		{"CONFIG SET maxmemory-policy lru", failed("maxmemory-policy", "argument(s) must be one of the following: volatile-lru, volatile-lfu, volatile-random, volatile-ttl, volatile-lrm, allkeys-lru, allkeys-lfu, allkeys-random, allkeys-lrm, noeviction")},
		{"CONFIG SET client-query-buffer-limit 1023kb", failed("client-query-buffer-limit", "argument must be between 1048576 and 9223372036854775807 inclusive")},
		{"CONFIG SET client-query-buffer-limit -1", failed("client-query-buffer-limit", "argument must be a memory value")},
		{"CONFIG GET client-query-buffer-limit", "*2\r\n" + bulk("client-query-buffer-limit") + bulk("1073741824")},
		{"CONFIG SET timeout abc", failed("timeout", "argument couldn't be parsed into an integer")},
		{"CONFIG SET timeout -1", failed("timeout", "argument must be between 0 and 2147483647 inclusive")},
		{"CONFIG SET maxclients 0", failed("maxclients", "argument must be between 1 and 4294967295 inclusive")},
		{"CONFIG SET timeout 1 TIMEOUT 2", failed("timeout", "duplicate parameter")},
		{"CONFIG SET timeout 5 maxclients x", failed("maxclients", "argument couldn't be parsed into an integer")},
		{"CONFIG GET timeout", "*2\r\n$7\r\ntimeout\r\n$1\r\n0\r\n"}, // all or nothing
		{"CONFIG SET proto-max-bulk-len 1", failed("proto-max-bulk-len", "argument must be between 1048576 and 9223372036854775807 inclusive")},
		{"CONFIG SET proto-max-bulk-len x", failed("proto-max-bulk-len", "argument must be a memory value")},
		{"CONFIG SET proto-max-bulk-len 2mb timeout 7", "+OK\r\n"},
		{"CONFIG GET proto-max-bulk-len timeout", "*4\r\n$18\r\nproto-max-bulk-len\r\n$7\r\n2097152\r\n$7\r\ntimeout\r\n$1\r\n7\r\n"},
		{"CONFIG SET protected-mode maybe", failed("protected-mode", "argument must be 'yes' or 'no'")},
		{"CONFIG SET protected-mode NO", "+OK\r\n"},
		{"CONFIG GET protected-mode", "*2\r\n" + bulk("protected-mode") + bulk("no")},
		{"CONFIG SET protected-mode yes", "+OK\r\n"},
		{"CONFIG GET protected-mode", "*2\r\n" + bulk("protected-mode") + bulk("yes")},
		{"CONFIG REWRITE", "-ERR The server is running without a config file\r\n"},
	} {
		c.roundTrip(tt.in+"\r\n", tt.want)
	}
}

// Settings that applications and frameworks commonly set at startup are accepted.
func TestConfigAcceptsInertSettings(t *testing.T) {
	var log bytes.Buffer
	s := newTestServer(t, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	c := s.dial()
	shows := func(name, want string) {
		t.Helper()
		c.roundTrip("CONFIG GET "+name+"\r\n", "*2\r\n"+bulk(name)+bulk(want))
	}
	for _, tt := range []struct{ name, set, want string }{
		{"save", `"3600 1 300 100"`, "3600 1 300 100"}, {"appendonly", "YES", "yes"}, {"appendfsync", "everysec", "everysec"},
		{"stop-writes-on-bgsave-error", "no", "no"}, {"repl-backlog-size", "2mb", "2097152"}, {"hz", "1000", "500"},
		{"latency-monitor-threshold", "100", "100"}, {"cluster-require-full-coverage", "no", "no"},
		{"latency-tracking-info-percentiles", `"50.50 100"`, "50.5 100"}, {"shutdown-on-sigterm", `"NOW save"`, "save now"},
	} {
		for range 2 { // the second time nothing is logged
			c.roundTrip("CONFIG SET "+tt.name+" "+tt.set+"\r\n", "+OK\r\n")
			shows(tt.name, tt.want)
		}
	}
	c.roundTrip("CONFIG SET lua-time-limit 6000 rdbcompression yes timeout 3\r\n", "+OK\r\n")
	shows("busy-reply-threshold", "6000")
	shows("dbfilename", "dump.rdb")
	for name, want := range map[string]int{"setting=appendfsync": 1, "setting=save": 1, "setting=rdbcompression": 0, "setting=latency-monitor-threshold": 0} {
		if got := strings.Count(log.String(), name); got != want {
			t.Errorf("%s: %d times in the log, want %d", name, got, want)
		}
	}
}

// A value whose guarantee RaftKV cannot provide is rejected with a reason.
func TestConfigRejectsUnsupportedValues(t *testing.T) {
	c := newTestServer(t).dial()
	for _, tt := range []struct{ name, value, why string }{
		{"min-replicas-to-write", "1", "must be at most 0: a write waits only for a quorum, which is the leader plus 0 of the other voters"},
		{"cluster-allow-reads-when-down", "yes", "a read needs a majority, so that it never misses an acknowledged write"},
		{"replica-announce-ip", "db.example", "it cannot be changed while the node runs: start the node with --replica-announce-ip"},
		{"import-mode", "yes", "keys would still expire and be evicted: use raftkv import"},
		{"replica-priority", "0", "only a node that joined as a learner never leads"},
		{"tls-cert-file", "x.crt", "it cannot be changed while the node runs: start the node with --tls-cert-file"},
	} {
		c.roundTrip("CONFIG SET timeout 9 "+tt.name+" "+tt.value+"\r\n", "-ERR CONFIG SET failed (possibly related to argument '"+tt.name+"') - "+tt.why+"\r\n")
	}
	c.roundTrip("CONFIG GET timeout\r\n", "*2\r\n"+bulk("timeout")+bulk("0"))
	c.roundTrip("CONFIG SET min-replicas-to-write 0 cluster-node-timeout 5000 replica-priority 10\r\n", "+OK\r\n")
	c.roundTrip(`CONFIG SET tls-protocols "TLSv1.2 TLSv1.3" tls-ca-cert-dir "" slave-announce-port 0 log-format legacy`+"\r\n", "+OK\r\n")
}

func TestConfigSetTakesEffect(t *testing.T) {
	s := newTestServer(t)
	old := s.dial()
	old.roundTrip("CONFIG SET maxclients 1 requirepass secret\r\n", "+OK\r\n")
	refused := s.dial()
	refused.expect("-ERR max number of clients reached\r\n")
	old.roundTrip("CONFIG SET maxclients 10\r\n", "+OK\r\n")
	fresh := s.dial()
	fresh.send("PING\r\n")
	fresh.expect("-NOAUTH Authentication required.\r\n")
	fresh.roundTrip("AUTH secret\r\n", "+OK\r\n")
	old.roundTrip(`CONFIG SET requirepass ""`+"\r\n", "+OK\r\n")
	s.dial().roundTrip("PING\r\n", "+PONG\r\n")
}

// Both Redis's level names and ours are accepted.
func TestConfigLogLevel(t *testing.T) {
	s := newTestServer(t)
	c, level := s.dial(), &s.shared.Settings.LogLevel
	for _, tt := range []struct {
		word, shown string
		want        slog.Level
	}{
		{"debug", "debug", slog.LevelDebug}, {"VERBOSE", "verbose", settings.LevelVerbose}, {"notice", "notice", slog.LevelInfo},
		{"warning", "warning", slog.LevelWarn}, {"info", "notice", slog.LevelInfo}, {"warn", "warning", slog.LevelWarn}, {"error", "error", slog.LevelError},
		{"nothing", "nothing", slog.LevelError + 4},
	} {
		c.roundTrip("CONFIG SET loglevel "+tt.word+"\r\n", "+OK\r\n")
		c.roundTrip("CONFIG GET loglevel\r\n", "*2\r\n"+bulk("loglevel")+bulk(tt.shown))
		if level.Level() != tt.want {
			t.Errorf("%s: the log has level %v, want %v", tt.word, level.Level(), tt.want)
		}
	}
	c.roundTrip("CONFIG SET loglevel loud\r\n", "-ERR CONFIG SET failed (possibly related to argument 'loglevel') - argument(s) must be one of the following: debug, verbose, notice, warning, nothing\r\n")
}

func TestConfigShowsWhereItRuns(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.DataDir = "/data"; o.Settings.Protected.Store(false) })
	c := s.dial()
	c.roundTrip("CONFIG GET dir bind protected-mode\r\n", "*6\r\n"+bulk("bind")+bulk("127.0.0.1")+bulk("dir")+bulk("/data")+bulk("protected-mode")+bulk("no"))
	c.roundTrip("CONFIG GET port\r\n", "*2\r\n"+bulk("port")+bulk(fmt.Sprint(s.mainAddr().Port)))
}
