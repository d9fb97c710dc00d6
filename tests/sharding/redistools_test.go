//go:build integration

package sharding

import (
	"context"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func testRedisClusterTools(t *testing.T, s *proc.Sharded) {
	g2 := s.Groups["g2"].Leader()
	s.Move(100, 100, "g2") // CLUSTER NODES shows a single slot without a dash
	s.Home.WaitCaughtUp(s.Home.Follower())
	proc.Fill(t, s.Client(), "k", 20)
	run := func(line string, wants ...string) error {
		t.Helper()
		limited, cancel := context.WithTimeout(ctx, 2*proc.Timeout)
		defer cancel()
		words := strings.Fields(line)
		out, err := exec.CommandContext(limited, words[0], words[1:]...).CombinedOutput()
		for _, want := range wants {
			if !strings.Contains(string(out), want) {
				t.Errorf("%s: %v, want %q in:\n%s", line, err, want, out)
			}
		}
		return err
	}
	proc.Must(t, run("redis-cli --cluster check "+g2.RESP, "All nodes agree", "All 16384 slots covered", "1 additional replica"))
	proc.Must(t, run("redis-cli --cluster info "+s.Home.Follower().RESP, "20 keys in 2 masters"))
	target := g2.MustDo("CLUSTER", "MYID").(string)
	if run("redis-cli --cluster reshard "+g2.RESP+" --cluster-from all --cluster-slots 1 --cluster-yes --cluster-to "+target, "RAFT.GROUP") == nil {
		t.Error("reshard succeeded")
	}
	host, port, _ := net.SplitHostPort(g2.RESP)
	proc.Must(t, run("redis-benchmark --cluster -q -n 200 -c 4 -r 100 -t set,get,mset -h "+host+" -p "+port, "Cluster has 2 master nodes", "MSET (10 keys): "))
}
