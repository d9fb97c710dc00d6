package coldstore

import (
	"errors"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// maxYields is how often fetch lets the other goroutines run before it gives up.
const maxYields = 3

// fetch fills b without waiting for the disk in a system call, and reports whether it could. A thread that waits keeps
// its P for a while, so a node would have few reads in flight, and pay for two context switches each. Instead, fetch asks
// the kernel to read ahead, and yields. On a busy node, the bytes are in the page cache by its next turn.
func fetch(f *os.File, b []byte, offset int64) (ok bool) {
	raw, err := f.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // fails if f is closed, and so does the caller's own read
		for yields := 0; ; yields++ {
			n, err := unix.Preadv2(int(fd), [][]byte{b}, offset, unix.RWF_NOWAIT)
			if ok = n == len(b); ok || yields == maxYields || err != nil && !errors.Is(err, unix.EAGAIN) {
				return
			}
			if yields == 0 { // older kernels start no read for RWF_NOWAIT
				_ = unix.Fadvise(int(fd), offset, int64(len(b)), unix.FADV_WILLNEED)
			}
			runtime.Gosched()
		}
	})
	return ok
}
