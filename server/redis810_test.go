package server

import (
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestHimportNeedsItsVersion(t *testing.T) {
	s := newTestServer(t)
	done := make(chan error, 1)
	s.fake.Submit([]api.Proposal{{
		Proposal: api.Content{System: true, Commands: []api.Command{system.ClusterInit("uuid"), system.ClusterVersion(feature.Redis810 - 1)}},
		Done:     func(_ []byte, err error) { done <- err },
	}})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	c := s.dial()
	for _, line := range []string{"HIMPORT PREPARE u f", "HIMPORT DISCARDALL", "HIMPORT SET k u v"} {
		c.expectContains(line, "unknown command", "raftkv upgrade")
	}
	for _, rule := range []string{"+himport|set", "-lmovem", "-blmovem", "+sunioncard", "+sdiffcard", "-backup"} {
		c.expectContains("ACL SETUSER u "+rule, "raftkv upgrade")
	}
}

func TestHimportChecksPermissions(t *testing.T) {
	c := newTestServer(t).dial()
	c.roundTrip("ACL SETUSER u on nopass ~app:* +@hash +eval +echo +ping -himport|discard\r\nAUTH u x\r\n", "+OK\r\n+OK\r\n")
	c.roundTrip("HIMPORT PREPARE f a\r\nHIMPORT SET app:1 f v\r\n", "+OK\r\n+OK\r\n")
	c.expectContains("HIMPORT SET other f v", "NOPERM")
	c.expectContains("HIMPORT DISCARD f", "NOPERM")
	c.expectContains(`EVAL "return redis.call('HIMPORT', 'DISCARD', 'f')" 0`, "himport|discard")
	c.roundTrip(`EVAL "return redis.call('HIMPORT', 'PREPARE', 'f', 'a')" 0`+"\r\n", "+OK\r\n")
}

// The fields that a session adds to a pipeline are far larger than the pipeline.
func TestHimportPipelineWithLargeFieldset(t *testing.T) {
	c := newTestServer(t).dial()
	c.roundTrip("*4\r\n"+bulk("HIMPORT")+bulk("PREPARE")+bulk("f")+bulk(strings.Repeat("n", 600_000)), "+OK\r\n")
	c.roundTrip(strings.Repeat("HIMPORT SET k f v\r\nHLEN k\r\n", 50), strings.Repeat("+OK\r\n:1\r\n", 50))
}

func TestBackupPointsToOurs(t *testing.T) {
	newTestServer(t).dial().expectContains("BACKUP START", "BACKUP START is not available", "raftkv backup")
}

func TestSlowlogCountsArgumentsAsRedis810(t *testing.T) {
	for version, elements := range map[string]int{"": 6, "8.8.0": 6, "8.10.0": 7, "9.0.0": 7} {
		c := newTestServer(t, func(o *Options) { o.Process.RedisVersion = version }).dial()
		c.roundTrip("CONFIG SET slowlog-log-slower-than 0\r\n", "+OK\r\n")
		c.send("SADD s" + strings.Repeat(" m", 40) + "\r\n")
		c.expect(":1\r\n")
		c.send("SLOWLOG GET 1\r\n")
		c.expect("*1\r\n*" + strconv.Itoa(elements) + "\r\n")
		if elements == 7 {
			c.readUntil("$0\r\n\r\n:42\r\n")
		}
	}
}

func TestSettingsOfRedis810(t *testing.T) {
	c := newTestServer(t).dial()
	c.roundTrip("CONFIG SET hash-min-template-entries 4 hash-rdb-load-template-disassembly-threshold 9 backup-sealed-ttl 5\r\n", "+OK\r\n")
	c.roundTrip("CONFIG SET cluster-bus-port-protected-mode no\r\n", "+OK\r\n")
	c.expectContains("CONFIG SET cluster-bus-port-protected-mode yes", "raftkv help security")
	c.expectContains("CONFIG SET preload-file rdb:/x.rdb", "raftkv import")
	c.expectContains("INFO", "hash_templates:0", "hash_template_keys:0", "used_memory_hash_templates:0")
	c.expectContains("COMMAND INFO FCALL_RO", "script_runner")
}
