package transport

import (
	"net"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// tcpUserTimeout is TCP_USER_TIMEOUT from linux/tcp.h, which package syscall lacks.
const tcpUserTimeout = 0x12

// setUserTimeout limits how long sent data may remain unacknowledged. Without it, a connection
// survives a partition, but retransmission backoff keeps the peer cut off long after the partition
// heals.
func setUserTimeout(c *net.TCPConn, d time.Duration) {
	raw, err := c.SyscallConn()
	if err != nil {
		return // closed; the next use will fail
	}
	raw.Control(func(fd uintptr) {
		syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(d.Milliseconds()))
	})
}

// isIdle reports whether c is open and has no unread data.
func isIdle(c net.Conn) bool {
	sc, ok := socket(c).(syscall.Conn)
	if !ok { // a connection from Config.Dial may provide its own check
		idler, ok := socket(c).(interface{ Idle() bool })
		return !ok || idler.Idle()
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return false
	}
	open := false
	err = raw.Control(func(fd uintptr) {
		var b [1]byte
		_, err := rawconn.Peek(fd, b[:])
		open = err == syscall.EAGAIN
	})
	return err == nil && open
}
