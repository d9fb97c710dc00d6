//go:build !linux || !(amd64 || arm64) || race

package maxprocs

import "os"

// WriteAt writes all of b to a file whose writes wait for the disk.
func WriteAt(f *os.File, b []byte, at int64) error {
	WillBlock()
	_, err := f.WriteAt(b, at)
	return err
}
