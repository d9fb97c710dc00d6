//go:build !linux || !(amd64 || arm64) || race

package rawconn

import "syscall"

// These are the ordinary calls. Only they tell the race detector that a read follows a write.

func recv(fd uintptr, b []byte, flags int) (int, error) {
	if flags == 0 {
		return syscall.Read(int(fd), b)
	}
	n, _, err := syscall.Recvfrom(int(fd), b, flags)
	return n, err
}

func send(fd uintptr, b []byte, _ int) (int, error) { return syscall.Write(int(fd), b) }

// gathers is false, because package net does that as well.
const gathers = false

func sendAll(uintptr, [][]byte) (int, error) { return 0, syscall.ENOSYS }
