package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// INFO reports the node's log and snapshot status, with -1 for events that never happened.
func TestInfoOfLogAndSnapshots(t *testing.T) {
	s := newTestServer(t)
	s.dial().roundTrip("SET k v\r\nSET k v\r\n", "+OK\r\n+OK\r\n")
	check := func(when string, want map[string]string) {
		t.Helper()
		got := infoFields(t, s)
		for name, value := range want {
			if got[name] != value {
				t.Errorf("%s: %s is %q, want %q", when, name, got[name], value)
			}
		}
	}
	never := api.Snapshots{Writing: -1, Last: -1, Changes: 2}
	s.fake.local.Store(&api.Local{FirstIndex: 1, LeaderSilence: -1, Snapshots: never})
	applied := s.shared.Machine.Applied().Index
	check("at first", map[string]string{
		"rdb_changes_since_last_save": "2", "rdb_bgsave_in_progress": "0", "rdb_last_bgsave_time_sec": "-1", "rdb_current_bgsave_time_sec": "-1",
		"aof_last_rewrite_time_sec": "-1", "aof_current_rewrite_time_sec": "-1", "sync_full": "0", "sync_partial_ok": "0", "sync_partial_err": "0",
		"repl_backlog_active": "1", "repl_backlog_first_byte_offset": "1", "repl_backlog_histlen": fmt.Sprint(applied), "repl_backlog_size": fmt.Sprint(applied),
		"migrate_cached_sockets": "0", "used_memory_lua": "0",
	})
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	s.fake.local.Store(&api.Local{
		LeaderSilence: 1500 * time.Millisecond, Syncs: api.Syncs{Full: 1, Partial: 3},
		Snapshots: api.Snapshots{Written: 4, Writing: 7 * time.Second, Last: 2500 * time.Millisecond},
	})
	check("on a follower that writes a snapshot", map[string]string{
		"rdb_bgsave_in_progress": "1", "rdb_last_bgsave_time_sec": "2", "rdb_current_bgsave_time_sec": "7", "rdb_saves": "4",
		"sync_full": "1", "sync_partial_ok": "3", "master_last_io_seconds_ago": "1", "master_link_down_since_seconds": "",
		"repl_backlog_active": "0", "repl_backlog_histlen": "0",
	})
	s.fake.set(func(f *fake) { f.leader = system.Member{} })
	check("without a leader", map[string]string{"master_last_io_seconds_ago": "-1", "master_link_down_since_seconds": "1"})
}

func TestInfoCountsHashesWithExpiringFields(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("HSET h a 1 b 2\r\nHEXPIRE h 100 FIELDS 1 a\r\n", ":2\r\n*1\r\n:1\r\n")
	if got, want := infoFields(t, s)["db0"], "keys=1,expires=0,avg_ttl=0,subexpiry=1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	c.roundTrip("HPERSIST h FIELDS 1 a\r\n", "*1\r\n:1\r\n")
	if got, want := infoFields(t, s)["db0"], "keys=1,expires=0,avg_ttl=0"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInfoCountsExpiredFields(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("HSET h a 1 b 2\r\nHEXPIRE h 0 FIELDS 1 a\r\n", ":2\r\n*1\r\n:2\r\n")
	for _, want := range []string{"1 0 0", "0 0 0"} {
		f := infoFields(t, s)
		if got := f["expired_subkeys"] + " " + f["expired_subkeys_active"] + " " + f["expired_keys_active"]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		c.roundTrip("CONFIG RESETSTAT\r\n", "+OK\r\n")
	}
}
