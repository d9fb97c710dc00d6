package commands

import (
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

func nodeCommands() []command {
	return []command{declRole, declTime}
}

var declRole = command{
	Command: spec.Command{
		Name: "ROLE", Group: spec.Server, Flags: spec.NoScript | spec.Loading | spec.Stale | spec.Fast,
		Categories: spec.CatAdmin | spec.CatDangerous, Since: "2.8.12", Cost: "O(1)",
		Summary: "Returns this node's replication role, and its master or replicas.",
	},
	run: cmdRole,
}

// cmdRole replies like a replicated Redis, with log indexes as offsets.
func cmdRole(s caller, _ [][]byte, w *resp.Writer) error {
	applied := s.shared.Machine.Applied().Index
	leader, self, known := s.shared.Replicator.Leader()
	switch {
	case s.Port().Mode == session.Sentinel:
		w.Array(2)
		w.BulkString("sentinel")
		writeStrings(w, []string{s.srv.SentinelName})
		return nil
	case self:
		s.writeMasterRole(w, applied, s.followers())
		return nil
	case s.PosesAsMaster():
		s.writeMasterRole(w, applied, nil)
		return nil
	}
	host, port, state := "", 0, "connect"
	if known {
		host, port = s.Endpoint(leader)
		state = "connected"
	}
	w.Array(5)
	w.BulkString("slave")
	w.BulkString(host)
	w.Int(int64(port))
	w.BulkString(state)
	w.Int(int64(applied))
	return nil
}

// followers returns the live followers that this client can reach.
func (s caller) followers() (others []api.MemberStatus) {
	for _, m := range s.srv.inspector.CachedStatus().Nodes {
		if _, port := s.Endpoint(m.Member); m.Role != api.Leader && !isDown(&m) && !m.Distant && port != 0 {
			others = append(others, m)
		}
	}
	return others
}

func (s caller) writeMasterRole(w *resp.Writer, applied uint64, others []api.MemberStatus) {
	w.Array(3)
	w.BulkString("master")
	w.Int(int64(applied))
	exports := s.srv.Exports.Replicas()
	w.Array(len(others) + len(exports))
	for _, m := range others {
		host, port := s.Endpoint(m.Member)
		w.Array(3)
		w.BulkString(host)
		w.BulkString(strconv.Itoa(port))
		w.BulkString(strconv.FormatUint(min(m.MatchIndex, applied), 10))
	}
	for _, replica := range exports {
		writeStrings(w, []string{replica.Host, strconv.Itoa(replica.Port), strconv.FormatUint(min(replica.Index, applied), 10)})
	}
}

var declTime = command{
	Command: spec.Command{
		Name: "TIME", Group: spec.Server, Flags: spec.Loading | spec.Stale | spec.Fast,
		Tips: []string{"nondeterministic_output"}, Since: "2.6.0", Cost: "O(1)",
		Summary: "Returns this node's clock: Unix seconds and microseconds.",
	},
	run: cmdTime,
}

func cmdTime(s caller, _ [][]byte, w *resp.Writer) error {
	now := s.srv.Wall()
	w.Array(2)
	w.BulkInt(now.Unix())
	w.BulkInt(int64(now.Nanosecond() / 1000))
	return nil
}
