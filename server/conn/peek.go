package conn

import (
	"net"
	"syscall"
)

// HasInput reports whether a TCP connection has unread bytes or an unread end of file. It may be
// called while another goroutine reads.
func HasInput(nc net.Conn) (pending bool) {
	tcp, ok := TCP(nc)
	if !ok {
		return false
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only if the connection is closed
			_, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
			pending = err == nil
		})
	}
	return pending
}
