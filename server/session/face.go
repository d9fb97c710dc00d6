package session

import (
	"net"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Face is how a node presents itself to a client, and what a follower does with the client's
// commands.
type Face uint8

const (
	// Cluster is a node of a Redis cluster with one shard. A follower answers MOVED.
	Cluster Face = iota
	// Standalone is a single Redis. A follower forwards.
	Standalone
	// Sentinel is a Redis Sentinel. It names the nodes, and has no keys.
	Sentinel
)

// String is the face as INFO's redis_mode and HELLO's mode show it.
func (f Face) String() string { return [...]string{"cluster", "standalone", "sentinel"}[f] }

// Port is what follows for a client from the port that it has connected to.
type Port struct {
	Face Face
	// Outside says that the client is in another network, and is told the members' addresses
	// for that one.
	Outside bool
}

// manner is what is known about the kind of a session's client.
type manner struct {
	face      Face
	outside   bool
	redirects bool         // CLIENT CAPA redirect
	referral  api.Referral // as what SENTINEL has named this node to the client
	astray    bool         // the connection is closed after the pipeline, so that the client looks for another node
}

// enter notes where the client has connected, and whether SENTINEL has sent it here.
func (s *Session) enter(p Port) {
	s.face, s.outside = p.Face, p.Outside
	s.listener.Outside, s.listener.OnlyEvents = p.Outside, p.Face == Sentinel
	if s.Referred == nil || p.Face == Sentinel {
		return
	}
	as := s.Referred(s.Host())
	if as == api.NotReferred {
		return
	}
	if p.Face == Cluster && !p.Outside && s.Ports(s.NodeID).Forward != "" {
		return // SENTINEL has named the other port: this is another program on that host
	}
	if _, leads, _ := s.Replicator.Leader(); leads != (as == api.AsMaster) {
		return
	}
	s.referral = as
	if as == api.AsReplica && p.Face == Cluster {
		s.SetReadonly(true) // a Sentinel client reads at a replica without asking
	}
}

// Port returns the kind of port that the client has connected to.
func (s *Session) Port() Port { return Port{s.face, s.outside} }

// Host is the client's address without the port; empty without a connection.
func (s *Session) Host() string {
	host, _, _ := net.SplitHostPort(s.addr)
	return host
}

// Forwards says whether a follower has the session's commands done, instead of naming the leader.
// A Sentinel client follows no MOVED, so its master goes on serving it when another node leads.
func (s *Session) Forwards() bool {
	return !s.redirects && (s.face == Standalone || s.referral == api.AsMaster)
}

// PosesAsMaster says whether a follower calls itself master to this client. Many programs write
// only where the role is master. A client that looks for a replica must be told slave.
func (s *Session) PosesAsMaster() bool {
	return s.face == Standalone && s.Forwards() && s.referral != api.AsReplica
}

// FollowRedirects is CLIENT CAPA redirect: from now on a follower answers REDIRECT. RESET does
// not end that, as in Valkey.
func (s *Session) FollowRedirects() { s.redirects = true }

// UsesCluster notes that the client has sent a command of Redis Cluster. So it follows MOVED,
// and only shares its host with a Sentinel client.
func (s *Session) UsesCluster() { s.referral = api.NotReferred }

// UsesSentinel notes that the client has sent SENTINEL. All its patterns match Sentinel's events
// from now on.
func (s *Session) UsesSentinel() { s.listener.AllEvents.Store(true) }

// UsedSentinel says whether it has.
func (s *Session) UsedSentinel() bool { return s.listener.AllEvents.Load() }

// sentinelRefuses answers a command that a Sentinel does not have, and reports whether it was one.
func (s *Session) sentinelRefuses(args [][]byte) bool {
	if crossProtocol(args[0]) {
		return false
	}
	switch spec.Upper(args[0]) {
	case "ACL", "AUTH", "CLIENT", "COMMAND", "HELLO", "INFO", "PING", "PSUBSCRIBE", "PUNSUBSCRIBE",
		"QUIT", "ROLE", "SENTINEL", "SHUTDOWN", "SUBSCRIBE", "UNSUBSCRIBE":
		return false
	}
	s.current = args
	s.reject(nil, resp.UnknownCommand(args))
	return true
}
