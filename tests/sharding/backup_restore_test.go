//go:build integration

package sharding

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const sevenLibrary = "#!lua name=lib\nredis.register_function('seven', function() return 7 end)"

func TestOfflineToolsOnAGroup(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1)
	home := s.Home.Leader()
	home.MustDo("SET", "a", "confidential")
	unsharded, err := home.Status()
	proc.Must(t, err)
	g2 := s.Add("g2", 1).Leader()
	s.WaitBalanced()
	balanced, err := g2.Status()
	proc.Must(t, err)
	g2.MustDo("DEL", "a")
	home.Kill()
	g2.Kill()
	proc.Must(t, runTool(t, "would also serve the other groups' slots", "recover", "--data-dir", home.Dir, "--yes", "--until", fmt.Sprint(unsharded.AppliedIndex)))

	log := []string{"log", "--data-dir", g2.Dir, "--from", "1", "--values", "--secrets"}
	if proc.Must(t, runTool(t, "SHARD SEAL slots", log...)); runTool(t, "confidential", log...) == nil {
		t.Error("raftkv log shows the payload of a move")
	}

	find := func(pattern string) string {
		paths, err := filepath.Glob(filepath.Join(g2.Dir, pattern))
		if len(paths) != 1 {
			t.Fatalf("%s: got %v, %v, want one path", pattern, paths, err)
		}
		return paths[0]
	}
	proc.Must(t, runTool(t, "RAFT.GROUP ADD g2", "recover", "--data-dir", g2.Dir, "--yes", "--until", fmt.Sprint(balanced.AppliedIndex)))
	for _, want := range []string{"was interrupted", "RAFT.GROUP ADD g2"} {
		// Undo the last steps of the recovery.
		proc.Must(t, os.Rename(find("before-recover-*/identity.json"), filepath.Join(find("recovered-*"), "replaced.json")))
		proc.Must(t, runTool(t, want, "recover", "--data-dir", g2.Dir, "--yes"))
	}
}
