package logstore

import (
	"os"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// Datasync returns once what was written to a file is on disk. Unlike File.Sync it does not
// wait for the file's times.
func Datasync(f *os.File) error {
	maxprocs.Blocks()
	return datasync(f)
}
