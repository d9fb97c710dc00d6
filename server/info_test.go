package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/commands"
)

// infoFields parses an INFO reply, splitting on CRLF as clients do.
func infoFields(t *testing.T, s *testServer, sections ...string) map[string]string {
	t.Helper()
	v, err := resp.Parse([]byte(localDo(t, s, append([]string{"INFO"}, sections...)...)))
	if err != nil {
		t.Fatal(err)
	}
	fields := make(map[string]string)
	for _, line := range strings.Split(v.Text(), "\r\n") {
		if strings.Contains(line, "\n") {
			t.Errorf("a bare line feed in %q", line)
		}
		if name, value, ok := strings.Cut(line, ":"); ok {
			if _, twice := fields[name]; twice && name != "module" { // as in Redis, each module has a line
				t.Errorf("%s appears twice", name)
			}
			fields[name] = value
		}
	}
	return fields
}

func TestInfo(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Version, o.Commit = "1.0", "abc" })
	c := s.dial()
	c.roundTrip("SET k v\r\n", "+OK\r\n")
	c.roundTrip("SET x v EX 100\r\n", "+OK\r\n")
	c.roundTrip("SELECT 3\r\n", "+OK\r\n")
	c.roundTrip("SET k v\r\n", "+OK\r\n")
	want := map[string]string{
		"redis_version": commands.RedisVersion, "redis_mode": "cluster", "redis_git_sha1": "abc", "raftkv_version": "1.0",
		"connected_clients": "1", "blocked_clients": "0", "maxclients": "10000", "loading": "0",
		"rdb_bgsave_in_progress": "0", "aof_rewrite_in_progress": "0", "total_connections_received": "1",
		"cluster_enabled": "1", "role": "master", "raft_node_id": "node1", "raft_cluster_version": "2", "raft_known_versions": "node1=3,node2=?", "raft_term": "1",
		"db3": "keys=1,expires=0,avg_ttl=0", "tcp_port": fmt.Sprint(s.mainAddr().Port), "master_repl_offset": fmt.Sprint(s.shared.Machine.Applied().Index),
	}
	for _, sections := range [][]string{nil, {"ALL"}, {"everything"}, {"default", "cpu"}} {
		if text := localDo(t, s, append([]string{"INFO"}, sections...)...); !strings.Contains(text, "\r\n# Modules\r\n") {
			t.Errorf("%v: there is no section Modules", sections)
		}
		got := infoFields(t, s, sections...)
		for name, value := range want {
			if got[name] != value {
				t.Errorf("%v: %s is %q, want %q", sections, name, got[name], value)
			}
		}
		if len(got["run_id"]) != 40 {
			t.Errorf("%v: run_id is %q", sections, got["run_id"])
		}
		for _, name := range []string{"used_memory", "used_memory_human", "total_commands_processed", "used_cpu_user", "uptime_in_seconds", "process_id"} {
			if got[name] == "" || got[name] == "0" && name == "used_memory" {
				t.Errorf("%v: %s is %q", sections, name, got[name])
			}
		}
		if !strings.HasPrefix(got["db0"], "keys=2,expires=1,avg_ttl=") {
			t.Errorf("db0 is %q", got["db0"])
		}
	}
	if got := infoFields(t, s, "keyspace", "CLUSTER"); len(got) != 3 {
		t.Errorf("two sections: %v", got)
	}
	if got := localDo(t, s, "INFO", "nosuch"); got != "$0\r\n\r\n" {
		t.Errorf("no section: %q", got)
	}
}

func TestInfoOnFollower(t *testing.T) {
	s := newTestServer(t)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	got := infoFields(t, s, "replication")
	for name, want := range map[string]string{"role": "slave", "master_host": "127.0.0.1", "master_port": "6380", "master_link_status": "up"} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
	s.fake.set(func(f *fake) { f.leader = system.Member{} })
	if got := infoFields(t, s, "replication"); got["role"] != "slave" || got["master_link_status"] != "down" {
		t.Errorf("without a leader: %v", got)
	}
}

// No replica is shown ahead of its master, because monitors subtract the replica's offset
// from the master's.
func TestOffsetsAgree(t *testing.T) {
	s := newTestServer(t)
	s.dial().roundTrip("SET k v\r\n", "+OK\r\n")
	s.fake.set(func(f *fake) { f.ahead = 3 })
	at := fmt.Sprint(s.shared.Machine.Applied().Index)
	got := infoFields(t, s, "replication")
	if got["master_repl_offset"] != at || !strings.Contains(got["slave0"], ",state=online,offset="+at+",") {
		t.Errorf("INFO: master at %s, slave0 %s; want %s", got["master_repl_offset"], got["slave0"], at)
	}
	if got := localDo(t, s, "ROLE"); !strings.Contains(got, "master\r\n:"+at+"\r\n") || !strings.HasSuffix(got, "\r\n"+at+"\r\n") {
		t.Errorf("ROLE: %q, want %s for both", got, at)
	}
	if got := localDo(t, s, "CLUSTER", "SHARDS"); strings.Count(got, "replication-offset\r\n:"+at+"\r\n") != 2 {
		t.Errorf("CLUSTER SHARDS: %q, want %s twice", got, at)
	}
}

func TestResetstat(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("PING\r\n", "+PONG\r\n")
	if got := localDo(t, s, "CONFIG", "RESETSTAT"); got != "+OK\r\n" {
		t.Fatal(got)
	}
	got := infoFields(t, s, "stats")
	if got["total_connections_received"] != "0" || got["total_commands_processed"] != "1" {
		t.Errorf("after the reset: %v", got)
	}
	if _, accepted, _ := s.Connections(); accepted != 1 {
		t.Errorf("the counters themselves went back: %d", accepted)
	}
}

// Calls and failures are counted in pipelines, in transactions and for single commands.
func TestUsage(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SET k v\r\nINCR k\r\nGET k\r\nGET none\r\nMGET k none\r\n",
		"+OK\r\n-ERR value is not an integer or out of range\r\n$1\r\nv\r\n$-1\r\n*2\r\n$1\r\nv\r\n$-1\r\n")
	c.roundTrip("GET k\r\nGETRANGE k x 1\r\nGET none\r\n", "$1\r\nv\r\n-ERR value is not an integer or out of range\r\n$-1\r\n")
	c.roundTrip("GET\r\nNOSUCH\r\nCLIENT KILL x\r\n", "-ERR wrong number of arguments for 'get' command\r\n"+
		"-ERR unknown command 'NOSUCH', with args beginning with: \r\n-ERR No such client\r\n")
	c.roundTrip("MULTI\r\nINCR n\r\nINCR k\r\nGET k\r\nEXEC\r\n",
		"+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n-ERR value is not an integer or out of range\r\n$1\r\nv\r\n")
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.roundTrip("SET k v\r\n", "-MOVED 7629 127.0.0.1:6380\r\n")
	s.fake.set(func(f *fake) { f.leader, f.self = node1, true })
	check := func(when string, want map[string]string) {
		t.Helper()
		got := infoFields(t, s, "commandstats", "errorstats", "stats")
		for name, value := range want {
			calls, _, _ := strings.Cut(got[name], ",usec=")
			if _, ends, ok := strings.Cut(got[name], ",rejected_calls"); ok {
				calls += ",rejected_calls" + ends
			}
			if calls != value {
				t.Errorf("%s, %s: got %q, want %q", when, name, got[name], value)
			}
		}
	}
	check("before", map[string]string{
		"cmdstat_set": "calls=1,rejected_calls=1,failed_calls=0", "cmdstat_get": "calls=5,rejected_calls=1,failed_calls=0",
		"cmdstat_incr": "calls=3,rejected_calls=0,failed_calls=2", "cmdstat_getrange": "calls=1,rejected_calls=0,failed_calls=1",
		"cmdstat_mget": "calls=1,rejected_calls=0,failed_calls=0", "cmdstat_client|kill": "calls=1,rejected_calls=0,failed_calls=1",
		"cmdstat_exec": "calls=1,rejected_calls=0,failed_calls=0", "cmdstat_del": "",
		"errorstat_ERR": "count=6", "errorstat_MOVED": "count=1", "total_error_replies": "7",
		"keyspace_hits": "4", "keyspace_misses": "3",
	})
	localDo(t, s, "CONFIG", "RESETSTAT")
	check("after", map[string]string{"cmdstat_get": "", "errorstat_ERR": "", "keyspace_hits": "0", "total_error_replies": "0"})
	if got := infoFields(t, s); got["cmdstat_info"] != "" {
		t.Errorf("commandstats without being asked for: %v", got)
	}
}

// A follower replies to each command of a proposal separately.
func TestUsageOnFollower(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SET k v\r\nREADONLY\r\n", "+OK\r\n+OK\r\n")
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.roundTrip("GET k\r\nGETRANGE k x 1\r\nDBSIZE\r\n", "$1\r\nv\r\n-ERR value is not an integer or out of range\r\n:1\r\n")
	got := infoFields(t, s, "commandstats", "errorstats")
	for name, want := range map[string]string{"cmdstat_get": "failed_calls=0", "cmdstat_getrange": "failed_calls=1", "cmdstat_dbsize": "failed_calls=0", "errorstat_ERR": "count=1"} {
		if !strings.HasSuffix(got[name], want) {
			t.Errorf("%s: got %q, want …%s", name, got[name], want)
		}
	}
}

// A value that looks like an error reply is not counted as an error.
func TestMayHoldError(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8\r\na\r\n-ERR \r\n", "+OK\r\n")
	c.roundTrip("GET k\r\nDBSIZE\r\n", "$8\r\na\r\n-ERR \r\n:1\r\n")
	if got := infoFields(t, s, "stats")["total_error_replies"]; got != "0" {
		t.Errorf("%s errors", got)
	}
}
