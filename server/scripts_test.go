package server

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/acl"
)

// Script commands are monitored and counted as in Redis. An error counts once, even if the script
// returns it.
func TestScriptIsCounted(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Now = func() time.Time { return time.Unix(1700000000, 12000) } })
	s.shared.Slowlog.Threshold.Store(0)
	m, c := s.dial(), s.dial()
	m.send("MONITOR\r\n")
	m.expect("+OK\r\n")
	from := c.conn.LocalAddr().String()
	shown := func(db, from, line string) {
		t.Helper()
		m.expect("+1700000000.000012 [" + db + " " + from + "] " + line + "\r\n")
	}
	const text = "redis.call('SET', KEYS[1], 5) redis.pcall('LPUSH', KEYS[1], 1) redis.call('SELECT', 3) redis.call('SELECT', 0) return redis.call('LPUSH', KEYS[1], ARGV[1])"
	c.send(`EVAL "` + text + `" 1 k x` + "\r\n")
	c.readUntil("\r\n")
	shown("0", from, `"EVAL" "`+text+`" "1" "k" "x"`)
	shown("0", "lua", `"SET" "k" "5"`)
	shown("0", "lua", `"LPUSH" "k" "1"`)
	shown("3", "lua", `"SELECT" "3"`)
	shown("0", "lua", `"SELECT" "0"`)
	shown("0", "lua", `"LPUSH" "k" "x"`)
	c.send(inline("MULTI", `EVAL "return redis.call('PING')" 0`, "GET k", "EXEC"))
	shown("0", from, `"MULTI"`)
	shown("0", from, `"EVAL" "return redis.call('PING')" "0"`)
	shown("0", "lua", `"PING"`)
	shown("0", from, `"GET" "k"`)
	got := infoFields(t, s, "everything")
	for name, want := range map[string][2]string{
		"cmdstat_eval": {"calls=2,", "failed_calls=1"}, "cmdstat_set": {"calls=1,", "failed_calls=0"},
		"cmdstat_select": {"calls=2,", "failed_calls=0"}, "cmdstat_lpush": {"calls=2,", "failed_calls=2"},
		"errorstat_WRONGTYPE": {"count=2", ""}, "total_error_replies": {"2", ""},
	} {
		if !strings.HasPrefix(got[name], want[0]) || !strings.HasSuffix(got[name], want[1]) {
			t.Errorf("%s:%s, want %v", name, got[name], want)
		}
	}
	slow := 0
	for _, e := range s.shared.Slowlog.Latest() {
		if e.Args[0] == "LPUSH" && e.Addr == "" {
			slow++
		}
	}
	if slow != 2 {
		t.Errorf("the slow log has %d commands of the script", slow)
	}
}

// After READONLY a follower runs read-only scripts, including scripts new to the cluster.
func TestScriptOnFollower(t *testing.T) {
	here, _ := follower(t)
	c := here.dial()
	read := inline(`EVAL_RO "return redis.call('GET', KEYS[1])" 1 k`)
	c.send(read)
	c.expect("-MOVED 7629 127.0.0.1:6380\r\n")
	c.roundTrip(inline("READONLY")+read+inline(`EVAL_RO "return redis.call('SET', KEYS[1], 1)" 1 k`), ok+"$-1\r\n-ERR Write commands are not allowed from read-only scripts. script: "+
		"897afd4d23ee70efe0ede1685c1c94834429da77, on @user_script:1.\r\n")
	c.roundTrip(inline(`EVAL "return redis.call('GET', KEYS[1])" 1 k`), "-MOVED 7629 127.0.0.1:6380\r\n")
}

const noKeyInScript = "-ERR ACL failure in script: No permissions to access a key"

// A script has its caller's permissions, also on a follower and inside MULTI. Denials appear in ACL
// LOG.
func TestScriptPermissions(t *testing.T) {
	const (
		user = "ACL SETUSER u on nopass +@all -flushall ~a*"
		set  = `EVAL "return redis.call('SET', ARGV[1], 1)" 0 `
	)
	refused := func(c *client) {
		t.Helper()
		c.expect(noKeyInScript)
		c.readUntil("\r\n")
	}
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip(inline(user, "AUTH u x", set+"a"), ok+ok+ok)
	c.send(inline(set + "b"))
	refused(c)
	c.send(inline(`EVAL "return redis.pcall('FLUSHALL')" 0`))
	c.expect("-ERR ACL failure in script: User u has no permissions to run the 'flushall' command\r\n")
	log := s.shared.Users.Log.Latest(10)
	if len(log) != 2 || log[0].Reason != acl.DeniedCommand || log[0].Object != "flushall" || log[0].Context != "lua" || log[1].Object != "b" {
		t.Errorf("ACL LOG: %+v", log)
	}
	// A queued AUTH applies to the commands after it.
	other := s.dial()
	other.send(inline("MULTI", set+"b", "AUTH u x", set+"b", "EXEC"))
	other.expect(ok + strings.Repeat("+QUEUED\r\n", 3) + "*3\r\n" + ok + ok)
	refused(other)

	here, leader := newTestServer(t), newTestServer(t)
	c = here.dial()
	c.roundTrip(inline(user, "AUTH u x"), ok+ok)
	here.fake.set(func(f *fake) { f.leader, f.self, f.forward = node2, false, leader.Server })
	c.roundTrip(inline(set+"a"), ok)
	c.send(inline(set + "b"))
	refused(c)
	c.send(inline("MULTI", set+"a", set+"b", "EXEC"))
	c.expect(ok + strings.Repeat("+QUEUED\r\n", 2) + "*2\r\n" + ok)
	refused(c)
}

// Above maxmemory a script may read and delete.
func TestScriptWithoutMemory(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip(inline("SET a 1", "CONFIG SET maxmemory 1", `EVAL "return redis.call('GET', KEYS[1])" 1 a`), ok+ok+"$1\r\n1\r\n")
	c.send(inline(`EVAL "return redis.pcall('SET', KEYS[1], 2)" 1 b`))
	c.expect("-" + string(resp.ErrOOM) + "\r\n")
	c.roundTrip(inline(`EVAL "#!lua\nreturn 1" 0`, `EVAL "#!lua flags=allow-oom\nreturn 1" 0`), "-"+string(resp.ErrOOM)+"\r\n:1\r\n")
	c.roundTrip(inline(`EVAL "return redis.call('DEL', KEYS[1])" 1 a`, `EVAL "return redis.call('SET', KEYS[1], 2)" 1 b`), ":1\r\n"+ok)
}

// redis.log writes to the node's log at the given level, and is rate limited.
func TestScriptLogs(t *testing.T) { simulate(t, testScriptLogs) }

func testScriptLogs(t *testing.T) {
	var log bytes.Buffer
	s := newTestServer(t, func(o *Options) {
		o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelInfo}))
	})
	s.dial().roundTrip(inline(`EVAL "redis.log(redis.LOG_DEBUG, 'no') redis.log(redis.LOG_WARNING, 'hello', 5) for i = 1, 1000 do redis.log(redis.LOG_NOTICE, 'more') end" 0`), "$-1\r\n")
	text := log.String()
	if strings.Contains(text, "log: no") || !strings.Contains(text, `level=WARN msg="script log: hello 5"`) || strings.Count(text, "log: more") != 99 {
		t.Errorf("%.1000s", text)
	}
}
