//go:build integration

package sharding

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func testRedisLoadsBackupOfAllGroups(t *testing.T, s *proc.Sharded) {
	dir := t.TempDir()
	s.Admin("FUNCTION", "LOAD", "REPLACE", sevenLibrary)
	type read struct {
		db   int
		args []any
		want string
	}
	reads := []read{{0, []any{"FCALL", "seven", 0}, "7"}}
	for _, db := range []int{0, 3} { // the file selects each database once per group
		for group, tag := range map[string]string{"home": "{b}", "g2": "{a}"} {
			c := redis.NewClient(&redis.Options{Addr: s.Groups[group].Leader().RESP, DB: db, ReadTimeout: proc.Timeout})
			defer c.Close()
			for _, pair := range [][2][]any{
				{{"SET", tag + "string", db}, {"GET", tag + "string"}},
				{{"SET", tag + "ttl", db, "EX", 3600}, {"EXPIRE", tag + "ttl", 7200, "XX"}},
				{{"RPUSH", tag + "list", db, "x"}, {"LRANGE", tag + "list", 0, -1}},
				{{"HSET", tag + "hash", "f", db}, {"HGETALL", tag + "hash"}},
				{{"SADD", tag + "set", db}, {"SMEMBERS", tag + "set"}},
				{{"ZADD", tag + "zset", db, "m"}, {"ZSCORE", tag + "zset", "m"}},
				{{"XADD", tag + "stream", "1-1", "f", db}, {"XRANGE", tag + "stream", "-", "+"}},
			} {
				proc.Must(t, c.Do(ctx, pair[0]...).Err())
				reads = append(reads, read{db, pair[1], fmt.Sprint(c.Do(ctx, pair[1]...).Val())})
			}
		}
		reads = append(reads, read{db, []any{"DBSIZE"}, "14"})
	}
	awaitTool(t, "from 2 groups", "backup", filepath.Join(dir, "dump.rdb"), "--node", s.Home.Leader().RESP)

	server, err := realredis.Former.Start("--dir", dir)
	proc.Must(t, err)
	defer server.Stop()
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: server.Socket, ReadTimeout: proc.Timeout})
	defer client.Close()
	proc.Eventually(t, proc.Timeout, "Redis to load the file", func() error { return client.DBSize(ctx).Err() })
	conn := client.Conn()
	defer conn.Close()
	for _, r := range reads {
		proc.Must(t, conn.Select(ctx, r.db).Err())
		if got, err := conn.Do(ctx, r.args...).Result(); err != nil || fmt.Sprint(got) != r.want {
			t.Errorf("%v in database %d: got %v, %v, want %s", r.args, r.db, got, err, r.want)
		}
	}
}
