//go:build !linux || !(amd64 || arm64) || race

package rawconn

import "syscall"

// The portable versions use package syscall's wrappers, which also give the race detector a
// happens-before edge from a write to the matching read.

func recv(fd uintptr, b []byte, flags int) (int, error) {
	if flags == 0 {
		return syscall.Read(int(fd), b)
	}
	n, _, err := syscall.Recvfrom(int(fd), b, flags)
	return n, err
}

func send(fd uintptr, b []byte, _ int) (int, error) { return syscall.Write(int(fd), b) }

// hasWritev is false, so WriteAll falls back to net.Buffers.
const hasWritev = false

func writev(uintptr, [][]byte) (int, error) { return 0, syscall.ENOSYS }
