// Package ports allocates loopback ports for servers started by tests and benchmarks. Each port is
// handed out only once, even across concurrent processes, so it stays free until its server listens
// and while that server restarts.
package ports

import (
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
)

// Free is like Find but fails the test on error.
func Free(tb testing.TB) string {
	tb.Helper()
	addr, err := Find()
	if err != nil {
		tb.Fatal(err)
	}
	return addr
}

// Row allocates count consecutive ports and returns the first.
func Row(tb testing.TB, count int) int {
	tb.Helper()
	first, err := row(count)
	if err != nil {
		tb.Fatal(err)
	}
	return first
}

// Find returns an unused address on 127.0.0.1.
func Find() (addr string, err error) {
	port, err := row(1)
	return address(port), err
}

func address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// row allocates ports below the ephemeral range, where an outgoing connection could take a server's
// port before the server starts.
func row(count int) (first int, err error) {
	low := 32768
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		fmt.Sscan(string(text), &low)
	}
	const lowest = 10000
	if low < lowest+2000 {
		low = 32768 // no ports below the ephemeral range; accept the risk
	}
	for range 1000 {
		first = lowest + rand.IntN(low-lowest-count)
		if err = claim(first, count); err == nil {
			return first, nil
		}
	}
	return 0, fmt.Errorf("no free port found: %w", err)
}

// claim reserves count ports starting at first, unless one is reserved or in use.
//
// A TCP port is reserved by binding the UDP port with the same number. The reservation does not
// interfere with servers, is visible to all processes, and is released when this process exits.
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
		// The probe must not listen: a concurrently forked child would inherit the socket and keep
		// the server from listening.
		probe, err := bind(syscall.SOCK_STREAM, port)
		if err != nil {
			return err
		}
		syscall.Close(probe)
	}
	return nil
}

// bind returns a socket bound to a loopback port. TCP sockets are bound as a server would bind
// them, so that closed connections do not block the port.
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
