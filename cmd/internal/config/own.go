package config

import (
	"net/netip"
	"strings"
)

// isOwnRaft reports whether an address is certainly this node's own Raft address: the one
// that it advertises or listens on. Letter case does not matter, nor which name this
// machine has. Other names are not looked up: they may stand for many machines.
func (c *Config) isOwnRaft(addr string) bool {
	host, port, _ := splitAddress(addr)
	for _, own := range []string{c.RaftAdvertise, c.RaftAddr} {
		ownHost, ownPort, err := splitAddress(own)
		if err != nil || port != ownPort {
			continue
		}
		if thisMachine(host) == thisMachine(ownHost) {
			return true
		}
		// A node that listens on all addresses also listens on every loopback address.
		if ip, err := netip.ParseAddr(thisMachine(host)); err == nil && ip.IsLoopback() && isWildcard(ownHost) {
			return true
		}
	}
	return false
}

// thisMachine gives equal hosts the same spelling; all names of this machine become 127.0.0.1.
func thisMachine(host string) string {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if host == "localhost" || host == "::1" {
		return "127.0.0.1"
	}
	return host
}
