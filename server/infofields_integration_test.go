//go:build integration

package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// notInInfo lists the INFO fields of real servers that we omit, by reason. A star is a wildcard.
var notInInfo = map[string][]string{
	"it describes Redis's own build and event loop": {
		"redis_git_dirty", "redis_build_id", "monotonic_clock", "multiplexing_api", "atomicvar_api", "gcc_version",
		"hz", "configured_hz", "lru_clock", "io_thread*", "eventloop_*", "instantaneous_eventloop_*", "total_reads_processed",
		"total_writes_processed", "reply_buffer_*", "used_cpu_*_main_thread", "listener1",
	},
	"it belongs to copies of the process: a node makes none to write its snapshots": {
		"current_cow_*", "current_fork_perc", "current_save_keys_*", "rdb_last_cow_size", "aof_last_cow_size", "module_fork_*",
	},
	"Redis's allocator and tables":   {"allocator_muzzy", "mem_overhead_db_hashtable_rehashing", "active_defrag_*s", "*_active_defrag_time", "lazyfreed_objects"},
	"an interpreter keeps no memory": {"used_memory_vm_*"},
	"memory and traffic between nodes are not counted": {
		"mem_replication_backlog", "mem_total_replication_buffers", "total_net_repl_*", "instantaneous_*_repl_kbps",
	},
	"how Redis looks for expired keys": {
		"expired_stale_perc", "expired_time_cap_reached_count", "expire_cycle_cpu_milliseconds", "slave_expires_tracked_keys",
	},
	"it counts what cannot happen, or is not counted": {
		"rdb_last_load_keys_*", "aof_rewrites_consecutive_failures", "*_eviction_exceeded_time", "unexpected_error_replies",
		"dump_payload_sanitizations", "replicas_waiting_psync",
	},
	"Valkey's own": {"server_name", "valkey_version", "availability_zone", "total_watched_keys"},
}

// TestInfoHasRedisFields compares INFO field names with real servers.
func TestInfoHasRedisFields(t *testing.T) {
	s := newTestServer(t)
	s.dial().roundTrip("SET k v\r\n", "+OK\r\n")
	infoFields(t, s) // make cmdstat_info appear
	ours := infoFields(t, s, "everything")
	used := make(map[string]bool)
	leftOut := func(name string) bool {
		for _, patterns := range notInInfo {
			for _, p := range patterns {
				if matches(p, name) {
					used[p] = true
					return true
				}
			}
		}
		return false
	}
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Followed} {
		for _, name := range realInfo(t, ref) {
			switch _, here := ours[name]; {
			case !here && !leftOut(name):
				t.Errorf("Redis %s has %s", ref.Name, name)
			case here && leftOut(name):
				t.Errorf("%s is there, and said to be left out", name)
			}
		}
	}
	for why, patterns := range notInInfo {
		for _, p := range patterns {
			if !used[p] {
				t.Errorf("%s: no real server has %s", why, p)
			}
		}
	}
}

// matches reports whether name matches pattern, which may have a star at each end and one in the
// middle.
func matches(pattern, name string) bool {
	parts := strings.Split(pattern, "*")
	if len(parts) == 1 {
		return name == pattern
	}
	if !strings.HasPrefix(name, parts[0]) || !strings.HasSuffix(name, parts[len(parts)-1]) {
		return false
	}
	return strings.Contains(name, parts[len(parts)/2])
}

// realInfo returns a real server's INFO field names after a SET.
func realInfo(t *testing.T, ref *realredis.Reference) (names []string) {
	t.Helper()
	c := ref.Run(t).Client(t)
	if _, err := c.Do(words("SET k v")); err != nil {
		t.Fatal(err)
	}
	raw, err := c.Do(words("INFO everything"))
	if err != nil {
		t.Fatal(err)
	}
	v, err := resp.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(v.Text(), "\r\n") {
		if name, _, ok := strings.Cut(line, ":"); ok {
			names = append(names, name)
		}
	}
	if !slices.Contains(names, "redis_version") {
		t.Fatalf("INFO of Redis %s: %q", ref.Name, raw)
	}
	return names
}
