//go:build nightly

package memory

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// unlessRefused returns nil for the errors of a request that exceeds a limit.
func (g *coldGroup) unlessRefused(err error) error {
	if redis.HasErrorPrefix(err, "OOM") || redis.HasErrorPrefix(err, "EXECABORT") || redis.HasErrorPrefix(err, "script needs more memory") {
		g.t.Log(err)
		return nil
	}
	return err
}

func TestColdHashesWithFieldDeadlines(t *testing.T) {
	t.Parallel()
	const keys = 4000
	g := newColdGroup(t, 1, 200*mib)
	g.fill(keys, 100_000, "HSET h# a x b x c x body")
	g.check("HEXPIRE", g.send(g.client.Pipeline(), 0, keys, "HEXPIRE h# 10000 FIELDS 1 a"))
	g.nodes[0].MustDo("RAFT.SNAPSHOT")
	g.check("expiry", g.send(g.client.Pipeline(), 0, keys, "HEXPIRE h# 5 FIELDS 1 b"))
	proc.Eventually(t, longTimeout, "the fields are removed", func() error {
		if got := infoField(t, g.nodes[0], "stats", "expired_subkeys"); got != keys {
			return fmt.Errorf("%d are", got)
		}
		return nil
	})
	g.check("MULTI", g.unlessRefused(g.send(g.client.TxPipeline(), 0, keys, "HPERSIST h# FIELDS 1 a")))
	g.check("scripts", g.unlessRefused(g.send(g.client.Pipeline(), 0, 4, "EVAL", "for i = 0, 3999 do redis.call('HDEL', 'h'..i, 'c') end", 0)))
	g.restart()
	g.check("restart", g.send(g.client.Pipeline(), 0, keys, "HGET h# a"))
}

func TestWritesToManyColdValues(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name       string
		keys, size int
		fill, edit string // Lua for the key k and the value v
	}{
		{"long elements", 250, 700_000, "call('RPUSH', k, 'a', 'b', 'c', v, 'a', 'b', 'c', v)", "call('LSET', k, 1, 'x') call('LSET', k, 5, 'x')"},
		{"long lists", 200, 1000, "for j = 1, 1500 do call('RPUSH', k, v) end", "for j = 0, 1499, 25 do call('LSET', k, j, 'x') end"},
		{"streams", 200, 1000, "for j = 1, 1500 do call('XADD', k, j, 'f', v) end", "for j = n, 1499, 25 do call('XDEL', k, j) end"},
		{"sorted sets", 1500, 100, "for j = 1, 700 do call('ZADD', k, j, j..v) end", "call('ZPOPMIN', k)"},
		{"documents", 2000, 100, "call('JSON.SET', k, '$', '['..string.rep(cjson.encode({a = v})..',', 1200)..'1]')", "call('JSON.DEL', k, '$[0]')"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			g := newColdGroup(t, 1, 200*mib)
			script := func(n int, body string) string {
				return fmt.Sprintf("local call, v, n = redis.call, string.rep('v', %d), %d for k = ARGV[1], ARGV[2] do %s end return 1", tt.size, n, body)
			}
			for k := range tt.keys {
				proc.Eventually(t, longTimeout, "a write", func() error { return g.client.Eval(t.Context(), script(0, tt.fill), nil, k, k).Err() })
			}
			for n, keys := range []int{1, tt.keys / 5, tt.keys} {
				pipe := g.client.Pipeline()
				for k := 0; k < tt.keys; k += keys {
					pipe.Eval(t.Context(), script(n+1, tt.edit), nil, k, k+keys-1)
				}
				_, err := pipe.Exec(t.Context())
				g.check(fmt.Sprint("scripts of ", keys, " keys"), g.unlessRefused(err))
			}
			rollback := strings.Replace(script(4, tt.edit), "return 1", "return string.rep('x', 4e8)", 1)
			if err := g.client.Eval(t.Context(), rollback, nil, 0, tt.keys-1).Err(); !redis.HasErrorPrefix(err, "script") {
				t.Fatalf("got %v, want a script that exceeds a limit", err)
			}
			g.restart()
			g.check("restart", nil)
		})
	}
}

func TestManyClientsHoldColdValues(t *testing.T) {
	t.Parallel()
	g := newColdGroup(t, 1, 256*mib)
	g.fill(300, 450_000, "SET s#")
	g.fill(300, 450_000, "SADD set# #")
	g.fill(300, 900_000, "HSET doc:# n # body")
	g.check("FT.CREATE", g.send(g.client.Pipeline(), 0, 1, "FT.CREATE docs SCHEMA n NUMERIC"))
	g.wantMatches("*", 300)
	for _, line := range []string{"SINTERCARD 2 set1# set2#", "MGET s# s1# s2#", "FT.SEARCH docs * RETURN 1 n LIMIT #0 5", "HDEL doc:1# absent"} {
		for _, pipeline := range []func() redis.Pipeliner{g.client.Pipeline, g.client.TxPipeline} {
			g.check(line, g.unlessRefused(concurrently(500, func(i int) error { return g.send(pipeline(), i%98, i%98+2, line) })))
		}
	}
}

// The kernel would charge the volume to a cgroup, so the nodes only believe in their limit.
func TestWritesToColdValuesOnAFullDisk(t *testing.T) {
	const keys = 3000
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			g := &coldGroup{t: t, limit: 200 * mib}
			for i := range nodes {
				n := proc.NewNode(t, fmt.Sprint("node", i+1), "--data-tiering", "yes")
				n.Env, g.nodes = append(n.Env, fmt.Sprint("GOMEMLIMIT=", g.limit)), append(g.nodes, n)
			}
			full := g.nodes[nodes-1]
			proc.SmallDisk(t, full, "size=1100m")
			g.start()
			g.fill(keys, 100_000, "HSET h# a x body")
			full.MustDo("RAFT.SNAPSHOT")
			var volume syscall.Statfs_t
			proc.Must(t, syscall.Statfs(full.Dir, &volume))
			filler, err := os.Create(filepath.Join(full.Dir, "filler"))
			proc.Must(t, err)
			defer filler.Close()
			proc.Must(t, syscall.Fallocate(int(filler.Fd()), 0, 0, int64(volume.Bavail)*volume.Bsize-20*mib))
			for range 3 {
				g.check("HDEL", g.unlessRefused(g.send(g.client.Pipeline(), 0, keys, "HDEL h# a")))
				g.check("HDEL in MULTI", g.unlessRefused(g.send(g.client.TxPipeline(), 0, keys, "HDEL h# a")))
			}
			g.restart()
			proc.Eventually(t, longTimeout, "DEL", func() error { return g.send(g.client.Pipeline(), 300, keys, "DEL h#") })
			proc.Eventually(t, longTimeout, "HSET", func() error { return g.send(g.client.Pipeline(), 0, 300, "HSET h# b x") })
			g.check("the end", nil)
		})
	}
}
