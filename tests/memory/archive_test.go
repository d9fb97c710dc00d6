//go:build integration

package memory

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The data and the unarchived entries do not fit into memory together.
func TestRestartWithUnarchivedEntries(t *testing.T) {
	t.Parallel()
	store := filepath.Join(t.TempDir(), "store")
	n := limitedNode(t, "node1", 128*mib, "--backup-to", store).Start().WaitReady(proc.Timeout)
	archived := func() error {
		if info := n.MustDo("INFO", "persistence").(string); !strings.Contains(info, "archive_lag_ms:0\r") {
			return errors.New(info)
		}
		return nil
	}
	mustAddStrings(t, n, "k", 16<<10, 44*mib)
	proc.Must(t, n.Await(longTimeout, archived))

	n.Signal(syscall.SIGSTOP) // or it might create the directory again
	proc.Must(t, os.Rename(store, store+".away"))
	proc.Must(t, os.WriteFile(store, nil, 0o600))
	n.Signal(syscall.SIGCONT)
	for range 320 {
		proc.Must(t, n.Await(proc.Timeout, func() error {
			_, err := n.Do("SET", "k", strings.Repeat("x", mib/4))
			return err
		}))
	}
	compactLog(t, n)
	size := memoryField(t, n, "used_memory_dataset")
	n.Kill()
	proc.Must(t, os.Remove(store))
	proc.Must(t, os.Rename(store+".away", store))

	awaitData(t, n.Start(), size)
	proc.Must(t, n.Await(longTimeout, archived))
	if gaps := infoField(t, n, "persistence", "archive_gaps"); gaps != 0 {
		t.Errorf("the archive has %d gaps", gaps)
	}
}
