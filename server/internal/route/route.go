// Package route decides where a client's commands run; see Place. It also maps cluster errors to replies. It does not run
// commands.
package route

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/settings"
)

// A Mode is the kind of Redis server that a port imitates.
type Mode uint8

const (
	// Cluster imitates a Redis Cluster with one shard. A follower answers MOVED.
	Cluster Mode = iota
	// Standalone imitates a single Redis. A follower forwards commands to the leader.
	Standalone
	// Sentinel imitates a Redis Sentinel, which reports node addresses and has no keys.
	Sentinel
)

// String returns the mode as INFO and HELLO show it.
func (m Mode) String() string { return [...]string{"cluster", "standalone", "sentinel"}[m] }

// A Port describes the listener that a client connected to.
type Port struct {
	Mode Mode
	// Outside marks a port for external clients, which are in another network and are given each
	// member's --outside-addr.
	Outside bool
	// Routed marks the sessions that another node's router sends commands to.
	Routed bool
	// Routes makes a port in cluster mode serve the slots of other groups.
	Routes bool
}

// A LeaderSource reports the current leader.
type LeaderSource interface {
	// Leader returns the leader's advertised addresses and whether the leader is this node. ok is
	// false if no leader is known.
	Leader() (m system.Member, self, ok bool)
}

// Topology is the view of the cluster that routing needs.
type Topology interface {
	LeaderSource
	// Ports returns the additional client addresses that a member has advertised.
	Ports(id string) api.Ports
}

// Config is the configuration shared by all Routes of a server.
type Config struct {
	NodeID   string
	Topology Topology
	Machine  *fsm.Machine
	Settings *settings.Settings
	Log      *slog.Logger
	// LeaderWait is how long a command waits for a slot that is moving.
	LeaderWait time.Duration

	slots     slotState
	outages   outages
	crossSlot crossSlotStats
}

// A Route is the routing state of one session. Only the session's goroutine may use it, unless a
// method says otherwise.
type Route struct {
	cfg       *Config
	port      Port
	localAddr string
	level     api.Level
	readonly  atomic.Bool
	redirects bool // the client has sent CLIENT CAPA redirect
	trueRole  bool // see api.Ports.TrueRole
	found     discovery
	opened    outageCounts // when the client connected
	outlived  outageCounts // then, or at its last write that ConfirmWrite has allowed
	misrouted bool
	keepLocal bool // see KeepLocal
}

// Init initializes r. localAddr is empty for a session without a connection.
func (r *Route) Init(cfg *Config, p Port, localAddr string) {
	r.cfg, r.port, r.localAddr = cfg, p, localAddr
}

// Port returns the kind of port that the client connected to.
func (r *Route) Port() Port { return r.port }

// SetLevel sets the consistency level of the session's reads.
func (r *Route) SetLevel(l api.Level) { r.level = l }

// Level returns the consistency level of the session's reads.
func (r *Route) Level() api.Level { return r.level }

// SetReadonly implements READONLY and READWRITE.
func (r *Route) SetReadonly(on bool) { r.readonly.Store(on) }

// Readonly reports whether READONLY is in effect. It is safe for concurrent use.
func (r *Route) Readonly() bool { return r.readonly.Load() }

// EnableRedirects implements CLIENT CAPA redirect, after which a follower answers REDIRECT. As in
// Valkey, RESET does not undo it.
func (r *Route) EnableRedirects() { r.redirects = true }

// RedirectsEnabled reports whether the client has sent CLIENT CAPA redirect.
func (r *Route) RedirectsEnabled() bool { return r.redirects }

// Forwards reports whether a follower should serve this client instead of redirecting it. Sentinel
// clients do not follow MOVED, so the node that they know as master keeps serving them after it
// loses leadership.
func (r *Route) Forwards() bool {
	return !r.redirects && (r.port.Mode == Standalone || r.found.bySentinel && r.found.master)
}

// ForwardsWrites is like Forwards but also requires a cluster version that supports forwarding
// proposals to the leader.
func (r *Route) ForwardsWrites() bool {
	if !r.Forwards() {
		return false
	}
	v := r.cfg.Machine.Version()
	return v == 0 || v >= feature.Forwarding
}

// Routes reports whether this node serves the client the slots of other groups, instead of redirecting it.
func (r *Route) Routes() bool { return r.IsPlain() && r.cfg.slots.routing.Load() }

// IsPlain is like Routes, whatever the cluster version. It is for state that outlasts an upgrade, such as a subscription.
func (r *Route) IsPlain() bool {
	return (r.port.Mode == Standalone || r.port.Routes || r.found.bySentinel) && !r.port.Routed && !r.keepLocal
}

// KeepLocal makes the session use only this group, whatever its port.
func (r *Route) KeepLocal() { r.keepLocal = true }

// ReadsLocally reports whether a follower serves this client's reads. Sentinel clients read from
// replicas without sending READONLY.
func (r *Route) ReadsLocally() bool {
	return r.Readonly() || r.Forwards() || r.level.Kind != api.Linearizable || r.found.bySentinel && !r.redirects
}

// ProposesWrites reports whether this node currently proposes the client's writes rather than
// redirecting them.
func (r *Route) ProposesWrites() bool {
	_, self, known := r.cfg.Topology.Leader()
	return self || !known || r.ForwardsWrites()
}

// GroupView returns the view for a command that this node's group runs, and the leader if the command may need it.
func (r *Route) GroupView(c *Command) (v View, leader system.Member) {
	if v.Level, v.ReadsLocally = r.level.Kind, r.ReadsLocally(); v.ReadsLocally && !c.Logged && !c.Blocks {
		return v, leader // every role gives the same placement, and finding the leader takes a lock
	}
	leader, self, known := r.cfg.Topology.Leader()
	if self {
		return v, leader
	}
	if v.Role, v.Forwards = Follower, r.ForwardsWrites(); !known {
		v.Role = NoLeader
	}
	return v, leader
}

// RedirectTarget returns the leader if this node would redirect the given data command.
func (r *Route) RedirectTarget(decl *spec.Command, args [][]byte) (leader system.Member, ok bool) {
	c := Command{Logged: decl.Kind == spec.Write, Modifies: decl.Kind == spec.Write}
	v, leader := r.GroupView(&c)
	if v.Role != Follower {
		return leader, false
	}
	_, c.Keyed = spec.FirstKey(decl, args)
	p, _ := Place(&c, &v)
	return leader, p == RedirectToLeader
}

// PosesAsMaster reports whether a follower presents itself to this client as a master. Many
// applications write only to a master.
func (r *Route) PosesAsMaster() bool {
	return r.port.Mode == Standalone && r.Forwards() && !r.trueRole
}

// Misrouted reports whether the connection should be closed after the current pipeline, so that
// the client looks for another node.
func (r *Route) Misrouted() bool { return r.misrouted }

// Misroute makes Misrouted report true.
func (r *Route) Misroute() { r.misrouted = true }
