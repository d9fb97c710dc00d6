package statfs

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockSize returns the unit of the block counts. Bsize is only the preferred transfer size, which
// is 256 times larger on virtiofs.
func blockSize(s *unix.Statfs_t) int64 { return int64(cmp.Or(s.Frsize, s.Bsize)) }
