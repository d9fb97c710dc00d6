//go:build linux && (amd64 || arm64) && !race

package maxprocs

import (
	"io"
	"os"
	"runtime"
	"syscall"
	"unsafe"
)

// WriteAt writes all of b to a file whose writes wait for the disk. It passes its P to another
// thread for that time, so it needs no second P.
func WriteAt(f *os.File, b []byte, at int64) error {
	defer runtime.KeepAlive(f)
	for len(b) > 0 {
		switch n, errno := pwrite(f.Fd(), &b[0], len(b), at); {
		case errno == syscall.EINTR:
		case errno != 0:
			return &os.PathError{Op: "write", Path: f.Name(), Err: errno}
		case n == 0:
			return &os.PathError{Op: "write", Path: f.Name(), Err: io.ErrShortWrite}
		default:
			b, at = b[n:], at+int64(n)
		}
	}
	return nil
}

// pwrite runs without a P between the two runtime calls, so it must not allocate or grow its stack.
//
//go:nosplit
func pwrite(fd uintptr, data *byte, size int, at int64) (int, syscall.Errno) {
	entersyscallblock()
	n, _, errno := syscall.RawSyscall6(syscall.SYS_PWRITE64, fd, uintptr(unsafe.Pointer(data)), uintptr(size), uintptr(at), 0, 0)
	exitsyscall()
	return int(n), errno
}

// The runtime keeps these two functions available to other packages; see go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
