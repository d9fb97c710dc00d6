// Package ports finds free ports of 127.0.0.1 for the servers that tests and measurements
// start. A port stays free until its server listens there, and while that server restarts:
// it is given away only once, also among processes that run side by side.
package ports

import (
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
)

// Free returns Find's address for a test.
func Free(tb testing.TB) string {
	tb.Helper()
	addr, err := Find()
	if err != nil {
		tb.Fatal(err)
	}
	return addr
}

// Row returns the first of count free ports that follow each other, for a test.
func Row(tb testing.TB, count int) int {
	tb.Helper()
	first, err := row(count)
	if err != nil {
		tb.Fatal(err)
	}
	return first
}

// Find returns an address of 127.0.0.1 that nobody listens on.
func Find() (addr string, err error) {
	port, err := row(1)
	return address(port), err
}

func address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// row finds ports below those that the kernel gives to outgoing connections: otherwise a
// server that starts could find a client's connection on its port.
func row(count int) (first int, err error) {
	low := 32768
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		fmt.Sscan(string(text), &low)
	}
	const lowest = 10000
	if low < lowest+2000 {
		low = 32768 // the kernel's range leaves no room: take the risk
	}
	for range 1000 {
		first = lowest + rand.IntN(low-lowest-count)
		if err = claim(first, count); err == nil {
			return first, nil
		}
	}
	return 0, fmt.Errorf("no free port found: %w", err)
}

// claim takes count ports from first on, unless one was given away or somebody listens there.
//
// The sign that a TCP port was given away is a socket on the UDP port of the same number. It
// is in no server's way, all processes see it, and it goes when this process ends.
func claim(first, count int) (err error) {
	var signs []int
	defer func() {
		if err != nil {
			for _, fd := range signs {
				syscall.Close(fd)
			}
		}
	}()
	for port := first; port < first+count; port++ {
		sign, err := bind(syscall.SOCK_DGRAM, port)
		if err != nil {
			return err
		}
		signs = append(signs, sign)
		// The probe does not listen: a process that starts just now gets a copy of it, and
		// that would keep the server from listening.
		probe, err := bind(syscall.SOCK_STREAM, port)
		if err != nil {
			return err
		}
		syscall.Close(probe)
	}
	return nil
}

// bind returns a socket on a port of 127.0.0.1. For TCP it binds as servers do, so that closed
// connections are not in its way.
func bind(kind, port int) (fd int, err error) {
	syscall.ForkLock.RLock()
	if fd, err = syscall.Socket(syscall.AF_INET, kind, 0); err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return -1, err
	}
	if kind == syscall.SOCK_STREAM {
		err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	if err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port})
	}
	if err != nil {
		syscall.Close(fd)
		return -1, err
	}
	return fd, nil
}
