package cluster

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/transport"
)

// Fresh nodes that are all told to join each other must become one cluster, not several. A
// generated configuration with one list for all does that. So one of them begins: the one with
// the smallest id. It waits until every address of its list has answered and none of those nodes
// is in a cluster. A silent node might be a member of one, or begin another at the same moment.
// So might a node that DNS does not list yet: a name that stands for several nodes counts only if
// the list says how many there are.

// census is who answered a fresh node at its seeds, in one round.
type census struct {
	me     datadir.Identity
	addr   string // that this node advertises
	expect int    // how many nodes there are; 0 if the list must name each

	others  map[string]bool // the ids that answered
	blocked bool            // a node is silent, is in a cluster, or comes before this one
	vague   bool            // a seed is not the address of one node
}

// count notes who answered at each IP address of a seed. The zero Peer is silence, and nil is
// this node itself.
func (c *census) count(s seed, answers []*transport.Peer) {
	// A node may listen on IPv4 or IPv6 alone, although its name has both.
	heard, missed := map[int]bool{}, map[int]bool{}
	for i, by := range answers {
		family := s.ips[i].BitLen()
		switch {
		case by == nil:
			_, err := netip.ParseAddrPort(s.name)
			c.vague = c.vague || err != nil && !sameAddress(s.name, c.addr)
		case by.ID == "":
			missed[family] = true
			continue
		default:
			if c.others == nil {
				c.others = map[string]bool{}
			}
			c.others[by.ID] = true
			c.blocked = c.blocked || !leads(c.me, *by)
			c.vague = c.vague || !sameAddress(s.name, by.Addr)
		}
		heard[family] = true
	}
	maps.DeleteFunc(heard, func(family int, _ bool) bool { return missed[family] })
	c.blocked = c.blocked || len(heard) == 0
	c.vague = c.vague || s.listed
}

// founders returns the nodes with which this one may found a cluster, or none.
func (c *census) founders() []string {
	if c.blocked || c.doubt() != "" {
		return nil
	}
	return slices.Collect(maps.Keys(c.others))
}

// doubt says why those who answered may not be all nodes, or returns "".
func (c *census) doubt() string {
	switch nodes := len(c.others) + 1; {
	case c.expect == 0 && c.vague:
		return "--join does not name each node as it advertises itself, so a new cluster needs expect=N in it"
	case c.expect > 0 && nodes != c.expect:
		return fmt.Sprintf("a new cluster needs exactly %d nodes, and this one finds %d, itself included", c.expect, nodes)
	}
	return ""
}

// leads reports whether this node comes before another, if the two are to found a cluster. A node
// that has pledged itself to this one counts as fresh.
func leads(id datadir.Identity, other transport.Peer) bool {
	return id.NodeID < other.ID && (other.Cluster == "" || other.Cluster == id.UUID)
}

// sameAddress reports whether two addresses name the same node. One may have a shorter host name:
// kv-0.kv for kv-0.kv.default.svc.cluster.local. The name of a load balancer, which stands for
// several nodes, is not the name of any of them.
func sameAddress(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB {
		return false
	}
	hostA, hostB = strings.ToLower(hostA)+".", strings.ToLower(hostB)+"."
	return strings.HasPrefix(hostA, hostB) || strings.HasPrefix(hostB, hostA)
}
