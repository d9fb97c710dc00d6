//go:build integration

package cluster

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// These tests mimic RedisShake 4, based on its internal/reader, internal/writer and
// internal/rdb/types packages.

// shakeData is every type as RedisShake writes it when it reads an RDB file.
var shakeData = []string{
	"set s v", "PEXPIRE s 10000000", "del l", "rpush l a", "rpush l b", "sadd t 1", "sadd t m", "hset h f v", "zadd z 1.500000 m",
	"xadd x 5-1 f v", "xadd x 6-1 f v", "xsetid x 7-0", "XGROUP CREATE x g 5-1", "xclaim x g c 0 5-1 TIME 1700000000000 RETRYCOUNT 2 JUSTID FORCE",
	"xadd empty MAXLEN 0 0-1 x y", "xsetid empty 9-9", "select 4", "set elsewhere v", "select 0",
}

// shakeWrites sends commands like redis_writer, which stops at the first error.
func shakeWrites(t *testing.T, client *redis.Client, lines []string) {
	t.Helper()
	_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, line := range lines {
			p.Do(ctx, words(line)...)
		}
		return nil
	})
	proc.Must(t, err)
}

// shakeScans copies as scan_reader does.
func shakeScans(t *testing.T, from, to *redis.Client) {
	t.Helper()
	source, target := from.Conn(), to.Conn()
	defer source.Close()
	defer target.Close()
	for line := range strings.Lines(from.Info(ctx, "keyspace").Val()) {
		var db int
		if _, err := fmt.Sscanf(line, "db%d:", &db); err != nil {
			continue
		}
		proc.Must(t, source.Select(ctx, db).Err())
		proc.Must(t, target.Select(ctx, db).Err())
		for key := range source.Scan(ctx, 0, "", 1).Iterator().Vals(ctx) {
			payload, ttl := source.Dump(ctx, key).Val(), source.PTTL(ctx, key).Val()
			proc.Must(t, target.RestoreReplace(ctx, key, max(ttl, 0), payload).Err())
		}
	}
}

func TestRedisShakeWritesAndScans(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", exporting...).Start().WaitReady(proc.Timeout)
	r := &redisReplica{redis.NewClient(&redis.Options{Network: "unix", Addr: realredis.Followed.Run(t).Socket, ReadTimeout: proc.Timeout}), t}
	defer r.Close()
	shakeWrites(t, n.Client(), shakeData)
	shakeWrites(t, r.Client, shakeData)
	r.wantEqual(n)
	n.MustDo("FLUSHALL")
	shakeScans(t, r.Client, n.Client())
	r.wantEqual(n)
	r.FlushAll(ctx)
	shakeScans(t, n.Client(), r.Client)
	r.wantEqual(n)
	if got := r.DBSize(ctx).Val(); got == 0 {
		t.Error("nothing was copied")
	}
}

// shakeLink is the connection of sync_reader.
type shakeLink struct {
	t *testing.T
	*respclient.Conn
}

func (l shakeLink) line() string {
	l.t.Helper()
	for {
		line, err := l.ReadLine()
		proc.Must(l.t, err)
		if line != "\n" {
			return strings.TrimSpace(line)
		}
	}
}

// bulk reads a string after its length.
func (l shakeLink) bulk(head string, end int) []byte {
	l.t.Helper()
	size, err := strconv.Atoi(head[1:])
	proc.Must(l.t, err)
	b := make([]byte, size+end)
	_, err = io.ReadFull(l, b)
	proc.Must(l.t, err)
	return b[:size]
}

func (l shakeLink) ask(command, want string) string {
	l.t.Helper()
	fmt.Fprintf(l.Conn, "%s\r\n", command)
	reply := l.line()
	if reply[0] == '$' {
		reply = string(l.bulk(reply, 2))
	}
	if !strings.Contains(reply, want) {
		l.t.Fatalf("%s: %s", command, reply)
	}
	return reply
}

// marked reads a file up to its EOF marker.
func (l shakeLink) marked(mark string) (file []byte) {
	for part := make([]byte, 1<<20); !strings.HasSuffix(string(file), mark); {
		n, err := l.Read(part)
		proc.Must(l.t, err)
		file = append(file, part[:n]...)
	}
	return file[:len(file)-len(mark)]
}

func TestRedisShakeSyncs(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", exporting...).Start().WaitReady(proc.Timeout)
	shakeWrites(t, n.Client(), shakeData)
	for _, diskless := range []bool{false, true} {
		conn := respclient.Open(t, n.RESP, 0)
		defer conn.Close()
		proc.Must(t, conn.SetDeadline(time.Now().Add(proc.Timeout)))
		l := shakeLink{t, conn}
		l.ask("ping", "+PONG")
		l.ask("info server", "redis_version:7.")
		l.ask("replconf listening-port 0", "+OK")
		if diskless {
			l.ask("REPLCONF CAPA EOF", "+OK")
		}
		l.ask("INFO persistence", "aof_rewrite_in_progress:0")
		offset := strings.Split(l.ask("PSYNC ? -1", "+FULLRESYNC "), " ")[2]
		shakeWrites(t, n.Client(), []string{
			"MULTI", "SADD t a b", "SPOP t", "EXEC", "XADD x * f v", "SELECT 4", "INCRBYFLOAT f 0.1", "SELECT 0", "SET last v EX 1000",
		})

		var file []byte
		if head := l.line(); diskless {
			file = l.marked(strings.TrimPrefix(head, "$EOF:"))
		} else {
			file = l.bulk(head, 0)
		}
		if offset != "0" {
			fmt.Fprintf(conn, "replconf ack %s\r\n", offset)
		}
		path := filepath.Join(t.TempDir(), "dump.rdb")
		proc.Must(t, os.WriteFile(path, file, 0o600))
		r := &redisReplica{startFrom(t, realredis.Former, path), t}
		target := r.Conn()
		for last := false; !last; {
			count, _ := strconv.Atoi(l.line()[1:])
			args := make([]any, count)
			for i := range args {
				args[i] = string(l.bulk(l.line(), 2))
			}
			if name := args[0]; name != "PING" && name != "MULTI" && name != "EXEC" {
				if err := target.Do(ctx, args...).Err(); err != nil && err != redis.Nil {
					t.Fatalf("%v: %v", args, err)
				}
			}
			last = count > 1 && args[1] == "last"
		}
		target.Close()
		r.wantEqual(n)
	}
}
