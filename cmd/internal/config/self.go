package config

import (
	"net/netip"
	"strings"
)

// isOwnRaft reports whether addr is definitely this node's advertised or bound Raft address. It
// ignores case and treats all spellings of localhost as equal. It does not resolve names, which may
// refer to several machines.
func (c *Config) isOwnRaft(addr string) bool {
	host, port, _ := splitAddress(addr)
	for _, own := range []string{c.RaftAdvertise, c.RaftAddr} {
		ownHost, ownPort, err := splitAddress(own)
		if err != nil || port != ownPort {
			continue
		}
		if canonicalHost(host) == canonicalHost(ownHost) {
			return true
		}
		// A wildcard listener also covers every loopback address.
		if ip, err := netip.ParseAddr(canonicalHost(host)); err == nil && ip.IsLoopback() && isWildcard(ownHost) {
			return true
		}
	}
	return false
}

// canonicalHost normalizes host for comparison, mapping localhost and ::1 to 127.0.0.1.
func canonicalHost(host string) string {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if host == "localhost" || host == "::1" {
		return "127.0.0.1"
	}
	return host
}
