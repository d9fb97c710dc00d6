//go:build nightly

package disk

import (
	"os"
	"testing"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A process is killed between write and sync. Its successor reads the write from the page cache and
// acts on it, so the write must survive a later power loss. The bolt log is opened the same way as
// the vote.
func TestRecoveredStateIsDurable(t *testing.T) {
	requireLoopDevices(t)
	const cluster = "a-cluster"
	term := []byte("CurrentTerm")
	elsewhere := t.TempDir() + "/vote"
	vote, err := logstore.CreateVote(elsewhere, cluster)
	proc.Must(t, err)
	proc.Must(t, vote.SetUint64(term, 7))
	proc.Must(t, vote.Close())
	later, err := os.ReadFile(elsewhere)
	proc.Must(t, err)

	d := newDisk(t)
	path := d.mount + "/vote"
	vote, err = logstore.CreateVote(path, cluster)
	proc.Must(t, err)
	proc.Must(t, vote.Close())
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	proc.Must(t, err)
	_, err = file.Write(later)
	proc.Must(t, err)
	proc.Must(t, file.Close())

	for _, when := range []string{"before", "after"} {
		vote, err = logstore.OpenVote(path, cluster)
		proc.Must(t, err)
		if got, err := vote.GetUint64(term); got != 7 {
			t.Errorf("the term %s the power loss: got %d, %v, want 7", when, got, err)
		}
		proc.Must(t, vote.Close())
		if when == "before" {
			d.writeUnsynced(t)
			d.copyImage(t)
			d.swap(t)
		}
	}
}
