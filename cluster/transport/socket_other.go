//go:build !linux

package transport

import (
	"net"
	"time"
)

// setUserTimeout is a no-op without TCP_USER_TIMEOUT. Keep-alive still detects a dead path.
func setUserTimeout(*net.TCPConn, time.Duration) {}

// isIdle cannot inspect the socket on this platform. If the peer has closed the connection, the
// next request fails.
func isIdle(net.Conn) bool { return true }
