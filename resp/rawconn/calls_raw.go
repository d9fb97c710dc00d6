//go:build linux && (amd64 || arm64) && !race

package rawconn

import (
	"syscall"
	"unsafe"
)

// recvfrom and sendto skip the file-layer checks that read and write go through.

func recv(fd uintptr, b []byte, flags int) (int, error) {
	return call(syscall.SYS_RECVFROM, fd, b, flags)
}

func send(fd uintptr, b []byte, flags int) (int, error) {
	return call(syscall.SYS_SENDTO, fd, b, flags|syscall.MSG_NOSIGNAL)
}

const hasWritev = true

func writev(fd uintptr, bufs [][]byte) (int, error) {
	var vec [16]syscall.Iovec
	bufs = bufs[:min(len(bufs), len(vec))]
	for i, b := range bufs {
		vec[i] = syscall.Iovec{Base: unsafe.SliceData(b), Len: uint64(len(b))}
	}
	msg := syscall.Msghdr{Iov: &vec[0], Iovlen: uint64(len(bufs))}
	n, _, errno := syscall.RawSyscall(syscall.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&msg)), syscall.MSG_NOSIGNAL|syscall.MSG_DONTWAIT)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

func call(number, fd uintptr, b []byte, flags int) (int, error) {
	n, _, errno := syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), uintptr(flags|syscall.MSG_DONTWAIT), 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
