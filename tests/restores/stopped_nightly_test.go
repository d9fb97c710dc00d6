//go:build nightly

package restores

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestArchiveOfStoppedNodes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := proc.StartCluster(t, 3, "--backup-to", dir)
	c.Leader().MustDo("SET", "a", "1")
	awaitArchived(t, c.Leader())
	for _, n := range c.Nodes {
		n.Term()
	}
	until := proc.Moment()
	wantTool(t, "0:.*has 1 key", "restore", dir, "--dry-run", "--until", until)

	// A node's own directory would not show that the others have stopped.
	stops, _ := filepath.Glob(dir + "/archive/*.stop")
	for _, name := range stops {
		proc.Must(t, os.Remove(name))
	}
	wantTool(t, "1:.*later changes may be missing", "restore", dir, "--dry-run", "--until", until)
}
