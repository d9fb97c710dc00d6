//go:build integration

package aof

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// TestRealServers replays each server's AOF into the same server and compares digests.
func TestRealServers(t *testing.T) {
	for _, ref := range realredis.All {
		for _, rdbBase := range []string{"yes", "no"} {
			t.Run(ref.Name+"/"+rdbBase, func(t *testing.T) {
				flags := []string{"--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", rdbBase}
				if ref != realredis.Redis6 {
					flags = append(flags, "--appendfilename", "my dätä.aof", "--aof-timestamp-enabled", "yes")
				}
				server := ref.Run(t, flags...)
				c := server.Client(t)
				send := func(args ...[]byte) string {
					reply, err := c.Do(args)
					if err != nil || reply[0] == '-' {
						t.Fatalf("%.40q: %s, %v", args, reply, err)
					}
					return string(reply)
				}
				do := func(lines ...string) (reply string) {
					for _, line := range lines {
						reply = send(bytes.Fields([]byte(line))...)
					}
					return reply
				}
				writes := []string{
					"SELECT 0", "INCR n", "RPUSH l a b", "SELECT 5", "MULTI", "SET e v EX 1000", "HINCRBY h f 2", "ZINCRBY z 1.5 m", "EXEC",
					"XADD x * f v", "SADD s a b c d", "SPOP s", "APPEND long " + strings.Repeat("v", 2*bufferSize),
				}
				do(append(writes, "BGREWRITEAOF")...)
				retry := time.NewTicker(10 * time.Millisecond)
				defer retry.Stop()
				for strings.Contains(do("INFO persistence"), "aof_rewrite_in_progress:1") {
					<-retry.C
				}
				want := do(append(writes, "DEBUG DIGEST")...)
				do("CONFIG SET appendonly no", "FLUSHALL")
				keys := 0
				dropped, err := each(server.Dir, func(it Item) {
					if it.Args != nil {
						send(it.Args...)
					} else if it.Record.What == rdb.Value {
						keys++
						do(fmt.Sprint("SELECT ", it.Record.DB))
						send(restoring(it.Record)...)
						do("SELECT 0")
					}
				})
				if got := do("DEBUG DIGEST"); err != nil || dropped != nil || got != want || (keys > 0) != (rdbBase == "yes") {
					t.Errorf("digest %q, want %q; %d keys in RDB parts; %v, %v", got, want, keys, dropped, err)
				}
			})
		}
	}
}

func restoring(r *rdb.Record) [][]byte {
	payload := r.Value
	if r.Kind == rdb.String { // use an RDB version that Redis 6.2 accepts
		payload = rdb.StringPayload(nil, r.Value)
		payload = rdb.Seal(slices.Clip(payload[:len(payload)-10]), 9)
	}
	return [][]byte{[]byte("RESTORE"), r.Key, fmt.Append(nil, r.Expires), payload, []byte("ABSTTL")}
}
