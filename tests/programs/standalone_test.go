//go:build integration

package programs

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// expectOutput runs cmd and compares its output with want, ignoring surrounding white space.
func expectOutput(t *testing.T, cmd *exec.Cmd, want string) {
	t.Helper()
	if got, want := strings.Join(run(t, cmd), "\n"), strings.TrimSpace(want); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// Three forwarding nodes give an application the results that it gets from one Redis 7.4.
func TestThreeNodesActAsOneRedis(t *testing.T) {
	t.Parallel()
	// Debian's redis-py is too old for client-side caching. The newer one is installed without bytecode.
	redisPy := []string{"PYTHONPATH=" + built("redis-py"), "PYTHONDONTWRITEBYTECODE="}
	for _, tt := range []struct {
		name  string
		flags []string
		env   []string
		run   []string
		want  string
	}{
		{
			name: "socket.io",
			run:  []string{"node", "socketio_nodes.js"},
			want: "servers 3 3 3\nsockets 3 3 3\nanswers 3 3 3",
		},
		{
			name:  "django-cacheops",
			flags: []string{"--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"},
			run:   []string{python, "cacheops_eviction.py"},
			want:  "full True\nevicted True\ncached 50\nstale 0",
		},
		{
			name: "redis-py's client-side cache",
			env:  redisPy,
			run:  []string{python, "client_cache.py"},
			want: "read 1\nagain 1\nmostly cached True\nafter SET 2\nafter a script 3\nafter FLUSHALL None",
		},
		{
			name: "redis-py's cache reads its own writes",
			env:  redisPy,
			run:  []string{python, "own_writes.py"},
			want: strings.Repeat("one connection: 0 of 300 stale\npool: 0 of 300 stale\n", 2),
		},
		{
			// Redis does not promise this: it may write to the writer's socket first.
			name: "redis-py's cache sees another connection's writes at once",
			env:  append(redisPy, "ANOTHER_WRITER=1"),
			run:  []string{python, "own_writes.py"},
			want: strings.Repeat("another writer: 0 of 300 stale\n", 2),
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := proc.StartCluster(t, 3, append([]string{"--follower-mode", "forward"}, tt.flags...)...)
			cmd := programAt(c.Follower().RESP, c.Addrs(), tt.run[0], tt.run[1:]...)
			cmd.Env = append(cmd.Env, tt.env...)
			expectOutput(t, cmd, tt.want)
		})
	}
}

// GLIDE's standalone client requires exactly one master among its addresses.
func TestGLIDE(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, addrs []string, env ...string) {
		cmd := programAt(addrs[0], addrs, "node", "glide.js")
		cmd.Env = append(cmd.Env, env...)
		expectOutput(t, cmd, "transaction 1 2\nscript 3\nreplica 3\nwrite 4")
	}
	t.Run("one follower, after a Sentinel query", func(t *testing.T) {
		follower := proc.StartCluster(t, 3, "--follower-mode", "forward").Follower()
		follower.MustDo("SENTINEL", "REPLICAS", "mymaster")
		check(t, []string{follower.RESP}, "FAILOVER=1")
	})
	t.Run("all nodes", func(t *testing.T) {
		check(t, proc.StartCluster(t, 3, "--follower-mode", "forward", "--follower-role", "replica").Addrs(), "FAILOVER=1")
	})
	t.Run("cluster", func(t *testing.T) {
		check(t, proc.StartCluster(t, 3).Addrs(), "CLUSTER=1", "FAILOVER=1")
	})
}
