package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/statfs"
	"github.com/raftkv/raftkv/fsm"
)

// CheckRestore makes the checks of OpenRestore, without changing anything.
func CheckRestore(dir, nodeID, extraFile string) error {
	existing := nearestExisting(dir)
	if existing == dir {
		if err := (&Restore{dir: dir, extraFile: extraFile}).prepare(nodeID); err != nil {
			return err
		}
		release, err := datadir.LockShared(dir)
		if err != nil {
			return err
		}
		release()
	}
	if info, err := os.Stat(existing); err != nil || !info.IsDir() {
		return fmt.Errorf("data dir: %s is not a directory; nothing was changed", existing)
	}
	if err := unix.Access(existing, unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("data dir: cannot write to %s: %w; nothing was changed", existing, err)
	}
	return nil
}

// CheckRestoredState makes the checks of Restore.Apply, without changing anything: m's snapshot must be loadable, and
// must fit into dir.
func CheckRestoredState(dir string, m *fsm.Machine) error {
	var size byteCounter
	snap := m.Snapshot()
	defer snap.Release()
	if _, err := snap.WriteValidated(&size); err != nil {
		return err
	}
	if free, total, err := statfs.Space(nearestExisting(dir)); err == nil && total > 0 && free < int64(size) {
		return fmt.Errorf("the data needs %d bytes in %s, but only %d are free", size, dir, free)
	}
	return nil
}

// nearestExisting returns path, or else its nearest ancestor that is not known to be missing.
func nearestExisting(path string) string {
	for {
		_, err := os.Lstat(path)
		parent := filepath.Dir(filepath.Clean(path))
		if parent == path || !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTDIR) {
			return path
		}
		path = parent
	}
}

type byteCounter int64

func (c *byteCounter) Write(b []byte) (int, error) {
	*c += byteCounter(len(b))
	return len(b), nil
}
