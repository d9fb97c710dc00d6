//go:build integration

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// One node's applier stalls before the entry of a pipeline, and the client gets UNKNOWN after api.StuckTimeout. The
// client then sends other bytes. When the applier resumes, it must apply what the other replicas have applied.
func TestStuckApplierKeepsItsCommands(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			forward := ports.Free(t)
			stuck, other := proc.NewNode(t, "node1", "--forward-addr", forward), proc.NewNode(t, "node2")
			stuck.Binary, stuck.Env = proc.BuildFaults(t), []string{poisonFault}
			c := proc.StartClusterOf(t, stuck, other, proc.NewNode(t, "node3"))
			proc.Eventually(t, proc.Timeout, "node1 is a "+role, func() error {
				leader, next := c.Leader(), other
				if role == "leader" {
					next = stuck
				}
				if leader == next {
					return nil
				}
				_, err := leader.Do("RAFT.TRANSFER", next.ID)
				return fmt.Errorf("%s led; the transfer returned %v", leader.ID, err)
			})
			gate := filepath.Join(t.TempDir(), "gate")
			proc.Must(t, os.WriteFile(gate, nil, 0o600))

			conn := respclient.Open(t, forward, api.StuckTimeout+proc.Timeout)
			run := func(lines ...string) (replies string) {
				var raw string
				for _, line := range append(lines, "ECHO done") {
					raw += respclient.Encode(strings.Fields(line)...)
				}
				proc.Must(t, conn.Send(raw))
				replies, err := conn.ReadUntil("done\r\n")
				proc.Must(t, err)
				return replies
			}
			long := strings.Repeat("x", 2500) // redcon does not copy it out of the input buffer
			replies := run("SET poison:before:"+gate+" v", "SET x1 "+long, "SET x2 x", "MULTI", "SET x3 x", "PUBLISH channel x", "EXEC",
				"EVAL redis.call('SET',KEYS[1],ARGV[1]) 1 x4 x")
			if strings.Count(replies, "-UNKNOWN") != 5 {
				t.Fatalf("got %q, want UNKNOWN for each write", replies)
			}
			for range 10 {
				run("PING " + strings.Repeat("y", 3500))
			}

			proc.Must(t, os.Remove(gate))
			c.WaitCaughtUp(stuck)
			for _, n := range []*proc.Node{stuck, other} {
				for key, want := range map[string]string{"x1": long, "x2": "x", "x3": "x", "x4": "x"} {
					if got, err := n.ReadOnly().Get(t.Context(), key).Result(); got != want {
						t.Errorf("%s: %s is %.20q, %v; want %.20q", n.ID, key, got, err, want)
					}
				}
			}
			c.WantSameState()
		})
	}
}
