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
	existing := NearestExisting(dir)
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
// must fit into dir. So must the values that m has on disk, whose files are in scratchDir for now.
func CheckRestoredState(dir, scratchDir string, m *fsm.Machine) error {
	var size byteCounter
	snap := m.Snapshot()
	defer snap.Release()
	if _, err := snap.WriteValidated(&size); err != nil {
		return err
	}
	existing := NearestExisting(dir)
	if !sameDisk(existing, scratchDir) {
		size += byteCounter(m.TieringStats().FileBytes)
	}
	if free, total, err := statfs.Space(existing); err == nil && total > 0 && free < int64(size) {
		return fmt.Errorf("the data needs %d bytes in %s, but only %d are free", size, dir, free)
	}
	return nil
}

func sameDisk(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// NearestExisting returns path, or else its nearest ancestor that is not known to be missing.
func NearestExisting(path string) string {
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
