package commands

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/session"
)

// This file describes instances with the same fields, in the same order, as
// redis/src/sentinel.c:addReplySentinelRedisInstance.

// fields is a list of alternating names and values. As in Sentinel, numbers are sent as strings.
type fields []any

func (f fields) write(w *resp.Writer) {
	w.Map(len(f) / 2)
	for _, word := range f {
		w.BulkString(fmt.Sprint(word))
	}
}

// isDown reports whether clients should avoid a member.
func isDown(m *api.MemberStatus) bool { return !m.Alive || m.Missed }

// dataEndpoint returns the address at which a Sentinel client can send data commands to m. outside
// selects the address for external clients. Otherwise it prefers m's standalone-mode port, which
// forwards commands to the leader.
func dataEndpoint(m *api.MemberStatus, outside bool) (host string, port int) {
	return session.Port{Mode: session.Standalone, Outside: outside}.Endpoint(m.Member, m.Ports)
}

// dataAddr returns the dataEndpoint of m for this client.
func (s caller) dataAddr(m *api.MemberStatus) (host string, port int) {
	return s.EndpointAt(session.Standalone, m.Member)
}

// sentinelAddr returns the address at which this client can send SENTINEL to m.
func (s caller) sentinelAddr(m *api.MemberStatus) (host string, port int) {
	return s.EndpointAt(session.Sentinel, m.Member)
}

// instance holds the fields common to masters, replicas and Sentinels.
type instance struct {
	*api.MemberStatus
	name, kind, host string
	port             int
	down             bool
}

func (in instance) fields() fields {
	flags, silence := in.kind, in.Heard.Ago.Milliseconds()
	var since fields
	switch {
	case in.down && in.kind == "master": // a missing leader is objectively down
		flags, since = "s_down,o_down,master,disconnected", fields{"s-down-time", silence, "o-down-time", silence}
	case in.down:
		flags, since = "s_down,"+in.kind+",disconnected", fields{"s-down-time", silence}
	}
	f := fields{
		"name", in.name, "ip", in.host, "port", in.port, "runid", nodeName(in.ID), "flags", flags,
		"link-pending-commands", 0, "link-refcount", 1, "last-ping-sent", 0, "last-ok-ping-reply", silence, "last-ping-reply", silence,
	}
	return append(append(f, since...), "down-after-milliseconds", api.ResponseTimeout.Milliseconds())
}

// roleFields returns the fields common to masters and replicas. The role's age is the time since
// the last leader change.
func (s caller) roleFields(in instance) fields {
	since := s.shared.Started
	if at := s.srv.leaderChangedAt.Load(); at != nil {
		since = *at
	}
	return append(in.fields(), "info-refresh", in.Heard.Ago.Milliseconds(),
		"role-reported", in.kind, "role-reported-time", s.shared.Now().Sub(since).Milliseconds())
}

// failoverTimeout is Sentinel's default failover-timeout. It is reported but not enforced;
// elections have no time limit.
const failoverTimeout = 3 * time.Minute

func (s caller) masterFields(t *topology) fields {
	host, port := s.dataAddr(&t.master)
	_, quorum := s.voters()
	return append(s.roleFields(instance{&t.master, s.srv.SentinelName, "master", host, port, !t.leaderKnown}),
		"config-epoch", s.shared.Machine.Applied().Term, "num-slaves", len(t.others), "num-other-sentinels", len(s.sentinels()),
		"quorum", quorum, "failover-timeout", failoverTimeout.Milliseconds(), "parallel-syncs", max(1, len(t.others)))
}

func (s caller) replicaFields(m *api.MemberStatus, t *topology) fields {
	host, port := s.dataAddr(m)
	masterHost, masterPort := "?", 0
	if t.reachable {
		masterHost, masterPort = s.dataAddr(&t.master)
	}
	link, linkDown := "ok", int64(0)
	if !t.leaderKnown || isDown(m) {
		link, linkDown = "err", max(m.Heard.Ago, t.master.Heard.Ago).Milliseconds()
	}
	return append(s.roleFields(instance{m, net.JoinHostPort(host, strconv.Itoa(port)), "slave", host, port, isDown(m)}),
		"master-link-down-time", linkDown, "master-link-status", link, "master-host", masterHost, "master-port", masterPort,
		"slave-priority", 100*boolToInt(m.Voter), // 0 means never promoted
		"slave-repl-offset", m.Heard.Index, "replica-announced", 1)
}

func (s caller) sentinelFields(m *api.MemberStatus) fields {
	host, port := s.sentinelAddr(m)
	return append(instance{m, nodeName(m.ID), "sentinel", host, port, isDown(m)}.fields(),
		"last-hello-message", m.Heard.Ago.Milliseconds(), "voted-leader", "?", "voted-leader-epoch", 0)
}

// sentinel writes the Sentinel section of INFO.
func (r *infoReport) sentinel() {
	t := r.topology()
	r.field("sentinel_masters", 1)
	r.field("sentinel_tilt", 0)
	r.field("sentinel_tilt_since_seconds", noTime)
	r.field("sentinel_running_scripts", 0)
	r.field("sentinel_scripts_queue_length", 0)
	r.field("sentinel_simulate_failure_flags", 0)
	status := "odown"
	if t.leaderKnown {
		status = "ok"
	}
	host, port := r.dataAddr(&t.master)
	r.field("master0", fmt.Sprintf("name=%s,status=%s,address=%s:%d,slaves=%d,sentinels=%d",
		r.srv.SentinelName, status, host, port, len(t.others), len(r.sentinels())+1))
}
