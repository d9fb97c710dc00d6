package route

import (
	"cmp"
	"net"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// Endpoint returns the address at which the client can reach m, on the same kind of port that it
// uses now. Port 0 means that there is no such address. An empty host tells the client to keep its
// current host.
func (r *Route) Endpoint(m system.Member) (host string, port int) {
	return r.EndpointAt(r.port.Mode, m)
}

// EndpointAt is like Endpoint but selects the port with the given mode.
func (r *Route) EndpointAt(mode Mode, m system.Member) (host string, port int) {
	var ports api.Ports
	if mode != Cluster || r.port.Outside {
		ports = r.cfg.Topology.Ports(m.ID)
	}
	host, port = Port{Mode: mode, Outside: r.port.Outside}.Endpoint(m, ports)
	if host == "" && m.ID == r.cfg.NodeID {
		host, _, _ = net.SplitHostPort(r.localAddr)
	}
	return host, port
}

// Endpoint returns m's address for clients of this kind of port. If m has no such port, it falls
// back to the main port, except for external clients. A wildcard host is replaced by the host of
// m's Raft address.
func (p Port) Endpoint(m system.Member, ports api.Ports) (host string, port int) {
	address := m.RESP
	switch {
	case p.Outside:
		return HostPort(ports.Outside)
	case p.Mode == Standalone:
		address = cmp.Or(ports.Forward, address)
	case p.Mode == Sentinel:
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

// HostPort splits an advertised address. It returns zero values if the address is malformed.
func HostPort(address string) (host string, port int) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0
	}
	port, _ = strconv.Atoi(text)
	return host, port
}
