package conn

import (
	"encoding/binary"
	"syscall"
)

// tcpEstablished is TCP_ESTABLISHED from linux/include/net/tcp_states.h.
const tcpEstablished = 1

// hungUp reports whether the peer has closed a TCP connection, even if unread data remains.
func hungUp(fd int) bool {
	info, err := syscall.GetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_INFO)
	if err != nil {
		return false
	}
	var head [4]byte // the first byte of struct tcp_info is the state
	binary.NativeEndian.PutUint32(head[:], uint32(info))
	return head[0] != tcpEstablished
}
