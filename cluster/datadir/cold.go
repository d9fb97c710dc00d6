package datadir

import (
	"errors"
	"io/fs"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// SuspectColdFiles durably records that a cold value could not be read.
func (d *Dir) SuspectColdFiles() error {
	if err := d.root.WriteFile(ColdSuspectFile, nil, 0o600); err != nil {
		return err
	}
	return atomicfile.SyncRoot(d.root)
}

// ColdFilesSuspected reports whether SuspectColdFiles was called after the last ClearColdSuspicion.
func (d *Dir) ColdFilesSuspected() bool {
	_, err := d.root.Stat(ColdSuspectFile)
	return !errors.Is(err, fs.ErrNotExist)
}

// ClearColdSuspicion undoes SuspectColdFiles. A crash may undo that in turn, which costs only another verification.
func (d *Dir) ClearColdSuspicion() error {
	if err := d.root.Remove(ColdSuspectFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
