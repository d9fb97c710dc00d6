package membership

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

// Uninitialized nodes that share one join list must form exactly one cluster. The node with the
// smallest ID bootstraps it, but only after every address has responded and no responder belongs to
// a cluster. A node that does not respond might already be a member, or be bootstrapping
// concurrently. The same is true of a node missing from DNS, so a name with several addresses can
// be used for bootstrapping only together with expect=N. Learners never bootstrap, so they neither
// take precedence nor count toward N.

// seedSurvey records which nodes responded at the seed addresses in one round.
type seedSurvey struct {
	me     datadir.Identity
	addr   string // this node's advertised address
	expect int    // expected number of nodes; 0 if the list must name each node

	learners  []string        // IDs of the responders that wait to join as learners; set before add
	others    map[string]bool // IDs of the responders
	blocked   bool            // some node did not respond, belongs to a cluster, or has a smaller ID
	ambiguous bool            // a seed does not identify a single node
}

// add records which node responded at each IP address of a seed. A zero Peer means that there was
// no response, and a nil pointer means that the address is this node's own.
func (c *seedSurvey) add(s seed, answers []*transport.Peer) {
	// A name may have both IPv4 and IPv6 addresses while its node listens on only one family.
	heard, missed := map[int]bool{}, map[int]bool{}
	for i, by := range answers {
		family := s.ips[i].BitLen()
		switch {
		case by == nil:
			_, err := netip.ParseAddrPort(s.name)
			c.ambiguous = c.ambiguous || err != nil && !sameAddress(s.name, c.addr)
		case by.ID == "":
			missed[family] = true
			continue
		default:
			if c.others == nil {
				c.others = map[string]bool{}
			}
			c.others[by.ID] = true
			c.blocked = c.blocked || !slices.Contains(c.learners, by.ID) && !bootstrapsBefore(c.me, *by)
			c.ambiguous = c.ambiguous || !sameAddress(s.name, by.Addr)
		}
		heard[family] = true
	}
	maps.DeleteFunc(heard, func(family int, _ bool) bool { return missed[family] })
	c.blocked = c.blocked || len(heard) == 0
	c.ambiguous = c.ambiguous || s.fromSRV
}

// bootstrapPeers returns the nodes with which this node may bootstrap a cluster, if any.
func (c *seedSurvey) bootstrapPeers() []string {
	if c.blocked || c.incompleteReason() != "" {
		return nil
	}
	return slices.Collect(maps.Keys(c.others))
}

// incompleteReason returns the reason why the responders may not be the complete set of nodes, or "" if
// the set is complete.
func (c *seedSurvey) incompleteReason() string {
	nodes := 1
	for id := range c.others {
		if !slices.Contains(c.learners, id) {
			nodes++
		}
	}
	switch {
	case c.expect == 0 && c.ambiguous:
		return "--join does not list each node by its advertised address; add expect=N to bootstrap a new cluster"
	case c.expect > 0 && nodes != c.expect:
		return fmt.Sprintf("a new cluster needs exactly %d nodes, but found %d including this one", c.expect, nodes)
	}
	return ""
}

// bootstrapsBefore reports whether this node takes precedence over other for bootstrapping. A node
// that has accepted this node's invitation counts as uninitialized.
func bootstrapsBefore(id datadir.Identity, other transport.Peer) bool {
	return id.NodeID < other.ID && (other.Cluster == "" || other.Cluster == id.UUID)
}

// sameAddress reports whether two addresses name the same node. Either host may be abbreviated:
// kv-0.kv matches kv-0.kv.default.svc.cluster.local. A load balancer's name matches no node.
func sameAddress(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB {
		return false
	}
	hostA, hostB = strings.ToLower(hostA)+".", strings.ToLower(hostB)+"."
	return strings.HasPrefix(hostA, hostB) || strings.HasPrefix(hostB, hostA)
}
