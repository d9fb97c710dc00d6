package logstore

import (
	"os"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// Datasync flushes f's data to disk. Unlike [os.File.Sync], it does not flush metadata such as
// timestamps.
func Datasync(f *os.File) error {
	maxprocs.WillBlock()
	return datasync(f)
}
