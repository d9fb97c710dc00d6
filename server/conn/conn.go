// Package conn implements the I/O of one client connection. A Reader returns complete commands
// whose framing and size have been validated, and enforces the idle timeout. A Writer orders replies
// and push messages, and its Queue holds them until the client reads. The package does not interpret commands.
package conn

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// TCP returns the TCP connection underneath nc, which may use TLS.
func TCP(nc net.Conn) (*net.TCPConn, bool) {
	if c, ok := nc.(interface{ TCP() *net.TCPConn }); ok {
		return c.TCP(), true
	}
	tcp, ok := nc.(*net.TCPConn)
	return tcp, ok
}

// Descriptor returns the file descriptor of nc, or -1 if it has none.
func Descriptor(nc net.Conn) int {
	fd := -1
	_ = control(nc, func(n uintptr) { fd = int(n) })
	return fd
}

// socketOf returns the TCP or Unix domain socket underneath nc.
func socketOf(nc net.Conn) (syscall.Conn, bool) {
	if c, ok := nc.(*unixConn); ok {
		return c, true
	}
	return TCP(nc)
}

// control calls f with the socket underneath nc. It does nothing if nc has no socket.
func control(nc net.Conn, f func(fd uintptr)) error {
	socket, ok := socketOf(nc)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(f)
}

// isWritable reports whether nc has a socket with free space in its send buffer.
func isWritable(nc net.Conn) (writable bool) {
	_ = control(nc, func(fd uintptr) {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
		_, err := unix.Poll(fds, 0)
		writable = err == nil && fds[0].Revents == unix.POLLOUT
	})
	return writable
}

// plaintextSocket returns the raw socket of nc, or nil if I/O must go through nc, as with TLS.
func plaintextSocket(nc net.Conn) syscall.RawConn {
	plain, ok := nc.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := plain.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}
