package session

import (
	"cmp"
	"net"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// Endpoint returns the address at which the session's client can reach a member: the port that is
// most like the one that it uses. Port 0 means that there is none. An empty host tells the client
// to keep the one that it uses.
func (s *Session) Endpoint(m system.Member) (host string, port int) { return s.EndpointAt(s.face, m) }

// EndpointAt is Endpoint for a client that wants another face than it has.
func (s *Session) EndpointAt(face Face, m system.Member) (host string, port int) {
	var ports api.Ports
	if s.Ports != nil && (face != Cluster || s.outside) {
		ports = s.Ports(m.ID)
	}
	host, port = Port{face, s.outside}.Endpoint(m, ports)
	if host == "" && s.conn != nil && m.ID == s.NodeID {
		host, _, _ = net.SplitHostPort(s.local)
	}
	return host, port
}

// Endpoint returns a member's address for the clients of such a port. The main port stands in for
// one that the member lacks, but not for clients outside. If the member announced a wildcard, the
// host is that of its Raft address.
func (p Port) Endpoint(m system.Member, ports api.Ports) (host string, port int) {
	address := m.RESP
	switch {
	case p.Outside:
		return HostPort(ports.Outside)
	case p.Face == Standalone:
		address = cmp.Or(ports.Forward, address)
	case p.Face == Sentinel:
		address = cmp.Or(ports.Sentinel, address)
	}
	host, port = HostPort(address)
	if isWildcard(host) {
		if host, _ = HostPort(m.Raft); isWildcard(host) {
			host = ""
		}
	}
	return host, port
}

func isWildcard(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || host == "*" || ip != nil && ip.IsUnspecified()
}

// HostPort splits an announced address. It returns zero values for a malformed one.
func HostPort(address string) (host string, port int) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0
	}
	port, _ = strconv.Atoi(text)
	return host, port
}
