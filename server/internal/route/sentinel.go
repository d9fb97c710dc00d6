package route

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A Sentinel client's data connection does not identify itself and does not follow MOVED. A node
// therefore goes by its own flags, its role when the connection opened, and the commands sent on
// that connection. Other connections have no influence.

// refusalGrace is how long a cluster client may keep sending to a former leader. A client that is
// still being refused after that does not follow redirects.
const refusalGrace = time.Second

// discovery is what a node assumes about how a client found it.
type discovery struct {
	// master is set if the connection opened while this node was the leader.
	master bool
	// bySentinel is set on a cluster-mode port that also serves Sentinel clients.
	bySentinel bool
	// refusedAt is the time of the connection's first refusal in refusedTerm, or zero.
	refusedAt   time.Time
	refusedTerm uint64
}

// ForwardsAt reports whether a member with the given ports forwards commands at the address that
// SENTINEL reports to clients of p.
func (p Port) ForwardsAt(ports api.Ports) bool {
	return ports.Standalone || ports.Forward != "" && !p.Outside
}

// ServesReplicaReads reports whether a follower with the given ports serves reads without READONLY
// at the address that SENTINEL reports to clients of p.
func (p Port) ServesReplicaReads(ports api.Ports) bool {
	return p.ForwardsAt(ports) || ports.Sentinel != ""
}

// Connected records this node's role and listeners at the start of a client connection.
func (r *Route) Connected() {
	own := r.cfg.Topology.Ports(r.cfg.NodeID)
	r.trueRole = own.TrueRole
	_, r.found.master, _ = r.cfg.Topology.Leader()
	r.opened = r.cfg.outages.counts()
	r.outlived = r.opened
	r.found.bySentinel = r.port.Mode == Cluster && own.Sentinel != "" && !r.port.ForwardsAt(own)
}

// MarkClusterClient records that the client has sent a Redis Cluster command, and so follows MOVED.
func (r *Route) MarkClusterClient() { r.found = discovery{} }

// noteRefusal records that this node could not serve a command because it is not the leader. If the
// client may have found this node as its master, the connection is closed, as Sentinel does after a
// failover, so that the client looks for the master again.
func (r *Route) noteRefusal() {
	d := &r.found
	if !d.master || r.redirects {
		return
	}
	switch now, term := time.Now(), r.cfg.Machine.Applied().Term; {
	case r.Forwards(): // this node may be partitioned from the rest
		r.misrouted = true
	case d.refusedAt.IsZero() || d.refusedTerm != term:
		d.refusedAt, d.refusedTerm = now, term
	case now.Sub(d.refusedAt) >= refusalGrace:
		r.misrouted = true
	}
}
