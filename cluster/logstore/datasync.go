package logstore

import (
	"os"

	"github.com/raftkv/raftkv/cluster/procs"
)

// Datasync returns once what was written to a file is on disk. Unlike File.Sync it does not
// wait for the file's times.
func Datasync(f *os.File) error {
	procs.Blocks()
	return datasync(f)
}
