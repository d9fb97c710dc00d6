//go:build integration

package drills

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Each of two groups has a voter in the east and a learner in the west.
func TestDistantLearners(t *testing.T) {
	t.Parallel()
	links := drill.NewRegions(t, 70*time.Millisecond)
	start := func(flags ...string) (voter, learner *proc.Node) {
		voter = proc.NewNode(t, "east", flags...)
		addr := links.Place(voter, true)
		token := voter.Start().WaitReady(proc.Timeout).MustDo("RAFT.TOKEN", "CREATE").(string)
		learner = proc.NewNode(t, "west", append([]string{"--learner", "--join", addr, "--join-token", token}, flags...)...)
		links.Place(learner, false)
		return voter, learner.Start()
	}
	east, west := start()
	east2, west2 := start("--group", "g2")
	west2.WaitReady(proc.Timeout)
	sharded := proc.ShardedOf(t, proc.ClusterOf(t, east))
	sharded.Admin("RAFT.GROUP", "ADD", "g2", east2.Raft)
	sharded.WaitBalanced()
	west.WaitReady(proc.Timeout)

	lists := func(at, n *proc.Node, command ...any) bool {
		_, port, _ := strings.Cut(n.RESP, ":")
		return strings.Contains(fmt.Sprint(at.MustDo(command...)), port)
	}
	proc.Eventually(t, proc.Timeout, "clients stay in their region", proc.WithBackoff(func() error {
		for _, n := range []*proc.Node{west, west2} {
			if lists(east, n, "CLUSTER", "SLOTS") || lists(east, n, "ROLE") || !lists(west, n, "CLUSTER", "SLOTS") {
				return fmt.Errorf("east lists %v, and west %v", east.MustDo("CLUSTER", "SLOTS"), west.MustDo("CLUSTER", "SLOTS"))
			}
		}
		return nil
	}))

	links.Cut()
	for _, n := range []*proc.Node{east, west} {
		proc.Eventually(t, proc.Timeout, "a growing recovery point at "+n.ID, proc.WithBackoff(func() error {
			_, status := raftkv(t, "status", "--node", n.RESP)
			all := status + n.MustDo("INFO", "replication").(string) + get(t, n.URL("/metrics")) + get(t, n.URL("/status"))
			const overASecond = `[1-9]\d*(\.\d+)?`
			return match(all, "RECOVERY POINT", `west (down|learner) .*?`+overASecond+` s `, `learner0:id=west,alive=\d,recovery_point_seconds=`+overASecond,
				`raftkv_raft_recovery_point_seconds\{id="west".*?\} `+overASecond, `"recovery_point_seconds": ?`+overASecond)
		}))
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	res, err := http.Get(url)
	proc.Must(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	proc.Must(t, err)
	return string(body)
}
