package statfs

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockSize is the unit of the block counts. Bsize is only the preferred size of a transfer, which
// on virtiofs is 256 times as large.
func blockSize(s *unix.Statfs_t) int64 { return int64(cmp.Or(s.Frsize, s.Bsize)) }
