//go:build nightly

package imports

import (
	"testing"

	"github.com/redis/go-redis/v9"
)

func TestRedisClusterIntoSeveralGroups(t *testing.T) {
	t.Parallel()
	m, s := startRedisCluster(t), startTwoGroups(t)
	all := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{m[0].Addr}, Protocol: 2, ReadTimeout: timeout})
	defer all.Close()
	url, masters := "redis://"+m[1].Addr, []string{m[0].Addr, m[1].Addr, m[2].Addr}
	fill(t, all, "file:")
	do(t, m[0].Client, library)
	start(t, s.home, url).awaitOutput("Following")
	s.Add("g3", 1) // gets no slots during the import
	do(t, m[1].Client, "FLUSHALL")
	fill(t, all, "stream:")
	s.await(t, masters...)
	s.Admin("CONFIG", "SET", "move-rate", 0)
	start(t, s.g2, "--cut-over", url).wantExit(0, "Resuming from", "Cut over")
	s.await(t, masters...)
	do(t, s.Client(), "SET a 1", "SET b 1")
	s.g2.MustDo("FCALL", "seven", 1, "a")

	for _, master := range m[:3] {
		do(t, master.Client, "CONFIG SET min-replicas-to-write 0")
	}
	start(t, s.home, "--scan", "--flush", "--cut-over", url).wantExit(0, "Cut over")
	s.await(t, masters...)
}
