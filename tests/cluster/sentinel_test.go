//go:build integration

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// Errors, fields, field order and types match a real Sentinel that monitors the cluster.
func testSentinelMatchesRedis(t *testing.T, c *proc.Cluster) {
	path, err := exec.LookPath("redis-check-rdb") // the full server binary; argv[0] selects the mode
	if err != nil {
		realredis.Must(t, fmt.Errorf("%w: %w", realredis.ErrUnavailable, err))
	}
	dir, addr := t.TempDir(), ports.Free(t)
	conf := fmt.Sprintf("bind 127.0.0.1\nport %s\ndir %s\nsentinel monitor mymaster 127.0.0.1 %s 2\n", portOf(addr), dir, portOf(c.Leader().RESP))
	for i, n := range c.Nodes[1:] {
		conf += fmt.Sprintf("sentinel known-sentinel mymaster 127.0.0.1 %s %040d\n", portOf(addrOf("sentinel", n)), i)
	}
	file := filepath.Join(dir, "sentinel.conf")
	proc.Must(t, os.WriteFile(file, []byte(conf), 0o600))
	real := proc.Process{Name: "sentinel", LogPath: filepath.Join(dir, "log")}
	proc.Must(t, real.Launch(&exec.Cmd{Path: path, Args: []string{"redis-sentinel", file}}))
	defer real.KillProcess()

	for _, protocol := range []int{2, 3} {
		theirs := redis.NewClient(&redis.Options{Addr: addr, Protocol: protocol, ReadTimeout: proc.Timeout})
		ours := redis.NewClient(&redis.Options{Addr: addrOf("sentinel", c.Nodes[0]), Protocol: protocol, ReadTimeout: proc.Timeout})
		for _, line := range []string{
			"SENTINEL MASTERS", "SENTINEL MASTER mymaster", "SENTINEL REPLICAS mymaster", "SENTINEL SLAVES mymaster", "SENTINEL SENTINELS mymaster",
			"SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "SENTINEL GET-MASTER-ADDR-BY-NAME x", "SENTINEL CKQUORUM mymaster", "ROLE",
			"SENTINEL", "SENTINEL x", "SENTINEL MASTERS x", "SENTINEL MASTER", "SENTINEL MASTER MYMASTER", "SENTINEL REPLICAS x",
			"SENTINEL SENTINELS x", "SENTINEL CKQUORUM x", "SENTINEL FAILOVER x", "GET x", "SELECT 1",
		} {
			proc.Eventually(t, proc.Timeout, line, func() error { // until the Sentinel has discovered all nodes
				got, err := ours.Do(ctx, words(line)...).Result()
				want, wantErr := theirs.Do(ctx, words(line)...).Result()
				if g, w := fmt.Sprint(shape(got), err), fmt.Sprint(shape(want), wantErr); g != w {
					return fmt.Errorf("RESP%d:\ngot  %s\nwant %s", protocol, g, w)
				}
				return nil
			})
		}
		theirs.Close()
		ours.Close()
	}
}

// shape replaces an instance's field values with their types, except for values that all Sentinels
// agree on.
func shape(reply any) any {
	value := func(name, v any) any {
		switch name {
		case "ip", "flags", "role-reported", "num-slaves", "num-other-sentinels", "quorum", "master-link-status", "master-port":
			return v
		}
		return fmt.Sprintf("%T", v)
	}
	switch r := reply.(type) {
	case map[any]any:
		for name, v := range r {
			r[name] = value(name, v)
		}
	case []any:
		for i := range r {
			if r[0] == "name" && i%2 == 1 {
				r[i] = value(r[i-1], r[i])
			} else {
				r[i] = shape(r[i])
			}
		}
	}
	return reply
}

// A member running the last release can be the master but not a Sentinel, and cannot parse ACL
// rules about SENTINEL.
func TestSentinelWithOlderMember(t *testing.T) {
	t.Parallel()
	old, fresh := proc.NewNode(t, "node1"), proc.NewNode(t, "node2", "--forward-addr", ports.Free(t))
	old.Binary = proc.BuildReleased(t)
	proc.StartClusterOf(t, old, fresh)
	proc.Eventually(t, proc.Timeout, "the older member is no Sentinel", func() error {
		return has(fresh.MustDo("SENTINEL", "MASTER", "mymaster"), "num-other-sentinels:0")
	})
	proc.Must(t, has(fmt.Sprint(fresh.MustDo("SENTINEL", "MASTERS"), fresh.MustDo("SENTINEL", "REPLICAS", "mymaster")), portOf(old.RESP)))
	_, err := fresh.Do("ACL", "SETUSER", "u", "+@all", "-sentinel")
	proc.Must(t, has(err, "cluster version 6"))
}
