//go:build integration

package cluster

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Real clients download RDB files, and real servers load them.
func testRDBFile(t *testing.T, c *proc.Cluster) {
	client := c.Client()
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Followed} {
		t.Run(ref.Name, func(t *testing.T) {
			cli := cliOf(t, ref)
			fetch := func(n *proc.Node, option string) *redis.Client {
				host, port, _ := net.SplitHostPort(n.RESP)
				path := filepath.Join(t.TempDir(), "got.rdb")
				runCLI(t, cli, "-h", host, "-p", port, option, path)
				return startFrom(t, ref, path)
			}
			sameDigest := func(what string, real *redis.Client) {
				if got, want := real.Do(ctx, "DEBUG", "DIGEST").Val(), c.Leader().MustDo("DEBUG", "DIGEST"); got != want {
					t.Errorf("%s: the real server's digest is %v, ours is %v", what, got, want)
				}
			}

			acknowledged, stop := keepCounting(t, client)
			for range tier.Size(1, 3) {
				before := acknowledged.Load()
				got := fetch(c.Follower(), "--rdb").MGet(ctx, "{n}a", "{n}b").Val()
				if n, _ := strconv.ParseInt(fmt.Sprint(got[0]), 10, 64); n < before || got[0] != got[1] {
					t.Errorf("two keys that change together are %v; %d was acknowledged before", got, before)
				}
			}
			stop()
			sameDigest("a follower", fetch(c.Follower(), "--rdb"))
			sameDigest("the leader", fetch(c.Leader(), "--rdb"))

			real := fetch(c.Follower(), "--functions-rdb")
			if answer, keys := real.FCall(ctx, "answer", nil).Val(), real.DBSize(ctx).Val(); answer != int64(42) || keys != 0 {
				t.Errorf("only functions: the answer is %v, and there are %d keys", answer, keys)
			}

			dir := t.TempDir()
			runCLI(t, cli, "--cluster", "backup", c.Follower().RESP, dir)
			files, _ := filepath.Glob(filepath.Join(dir, "*.rdb"))
			if len(files) != 1 {
				t.Fatalf("--cluster backup has written %v", files)
			}
			sameDigest("--cluster backup", startFrom(t, ref, files[0]))
		})
	}
}

// cliOf returns the path of the CLI that ships with ref.
func cliOf(t *testing.T, ref *realredis.Reference) string {
	if ref == realredis.Former {
		return redisCLI(t)
	}
	path, err := exec.LookPath("valkey-cli")
	if err != nil {
		path, err = exec.LookPath("../../.build/valkey/usr/bin/valkey-cli")
	}
	if err != nil {
		realredis.Must(t, fmt.Errorf("%w: %w", realredis.ErrUnavailable, err))
	}
	return path
}

// startFrom starts a real server from an RDB file, and returns a client once it is loaded.
func startFrom(t *testing.T, ref *realredis.Reference, path string) *redis.Client {
	t.Helper()
	server := ref.Run(t, "--dir", filepath.Dir(path), "--dbfilename", filepath.Base(path))
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: server.Socket, ReadTimeout: proc.Timeout})
	t.Cleanup(func() { client.Close() })
	proc.Eventually(t, proc.Timeout, "the end of loading", func() error { return client.DBSize(ctx).Err() })
	return client
}

// redisCLI returns the path of redis-cli.
func redisCLI(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath("redis-cli")
	if err != nil {
		t.Fatalf("%v: run make deps", err)
	}
	return path
}
