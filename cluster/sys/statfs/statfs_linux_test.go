package statfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	for _, s := range []unix.Statfs_t{
		{Bavail: 10, Bsize: 1 << 20, Frsize: 4096}, // a bind mount of Docker Desktop
		{Bavail: 10, Bsize: 4096},
	} {
		if got := Available(&s); got != 40960 {
			t.Errorf("Bsize %d, Frsize %d: got %d bytes, want 40960", s.Bsize, s.Frsize, got)
		}
	}
}
