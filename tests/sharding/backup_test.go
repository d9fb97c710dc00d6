//go:build integration

package sharding

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// runTool runs a subcommand, and returns an error unless its output contains want.
func runTool(t *testing.T, want string, args ...string) error {
	cmd := exec.Command(proc.Build(t), args...)
	cmd.Env = proc.Environ()
	if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
		return fmt.Errorf("raftkv %v: got %v and %s, want %q", args, err, out, want)
	}
	return nil
}

// awaitTool repeats a subcommand until its output contains want.
func awaitTool(t *testing.T, want string, args ...string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, want, func() error { return runTool(t, want, args...) })
}

// restored starts a single node from a backup or an archive.
func restored(t *testing.T, args ...string) *proc.Node {
	t.Helper()
	n := proc.NewNode(t, "fresh")
	proc.Must(t, runTool(t, "Start it with", append([]string{"restore", "--node-id", n.ID, "--data-dir", n.Dir}, args...)...))
	return n.Start().WaitReady(proc.Timeout)
}

func TestBackupIsOneCut(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 3, 1)
	client, g2 := s.Client(), s.Groups["g2"].Nodes[0]
	keys := proc.Fill(t, client, "key", 500)
	s.Admin("ACL", "SETUSER", "app", "on", "nopass")

	// One client sets keys of all groups in turn, so a cut has the new value in a prefix of them.
	chain := []string{"b", "c", "d", "a"}
	for _, key := range chain {
		proc.Must(t, client.Set(ctx, key, 0, 0).Err())
	}
	running, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		for i := 0; running.Err() == nil; time.Sleep(time.Millisecond) {
			if client.Set(ctx, chain[i%len(chain)], i/len(chain), 0).Err() == nil {
				i++
			}
		}
	})
	var file string
	for round := range tier.Size(2, 12) {
		s.Admin("RAFT.GROUP", "MOVE", 4000, 12000, []string{"home", "g2", "g3"}[round%3])
		file = filepath.Join(t.TempDir(), "all.rdb")
		awaitTool(t, "from 3 groups", "backup", file, "--node", g2.RESP)
		n := restored(t, file)
		proc.WantKeys(t, []*proc.Node{n}, keys)
		replyHas(t, n, "app", "ACL", "USERS")
		var values []int
		for i, key := range chain {
			v, err := n.Client().Get(ctx, key).Int()
			if values = append(values, v); err != nil || i > 0 && (v > values[i-1] || v < values[0]-1) {
				t.Fatalf("the backup is not one cut: got %v, %v", values, err)
			}
		}
		n.Kill()
	}
	stop()

	two := proc.StartSharded(t, 2, 1)
	proc.Must(t, runTool(t, "Loaded 504 keys", "restore", file, "--node", two.Home.Nodes[0].RESP))
	if groups := two.WaitBalanced(); groups[0].Keys == 0 || groups[0].Keys+groups[1].Keys != 504 {
		t.Errorf("got %+v, want 504 keys in two groups", groups)
	}

	g2.MustDo("SAVE")
	proc.Must(t, runTool(t, "would empty all groups", "restore", filepath.Join(g2.Dir, "dump.rdb"), "--flush", "--node", g2.RESP))
	response, err := http.Get(g2.URL("/backup"))
	proc.Must(t, err)
	if response.Body.Close(); response.Header.Get("Backup-Index") != "" || response.Header.Get("Backup-Index-g2") == "" {
		t.Errorf("got headers %v, want an index for each group", response.Header)
	}

	s.Groups["g3"].Nodes[0].Kill()
	proc.Must(t, runTool(t, "group g3", "backup", file+".2", "--node", g2.RESP))
}
