package commands

import (
	"crypto/sha1"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/session"
)

// clusterCommands returns the CLUSTER command, which presents the nodes as a Redis Cluster with a
// single shard that owns all slots. The leader is the master and the other nodes are its replicas.
func clusterCommands() []command {
	return []command{declCluster()}
}

func declCluster() command {
	sub := append(clusterSupported(), clusterUnsupported()...)
	return command{
		Command: spec.Command{
			Name: "CLUSTER", Differs: true, Group: spec.Cluster, Since: "3.0.0", Cost: "Depends on subcommand.",
			Summary: "A container for Redis Cluster commands.",
		},
		sub: append(sub, helpCommand("CLUSTER", spec.Cluster, spec.Loading|spec.Stale, "5.0.0")),
	}
}

// clusterSupported returns the CLUSTER subcommands that are implemented.
func clusterSupported() []command {
	return append([]command{declClusterInfo, declClusterKeyslot, declClusterMyID, declClusterSlots}, clusterNodeCommands()...)
}

// errNoCluster is the error by which clients detect a standalone Redis.
const errNoCluster resp.Error = "ERR This instance has cluster support disabled"

// inCluster wraps the handler of a command that exists only in cluster mode.
func inCluster(run handler) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		if s.Port().Mode != session.Cluster {
			return errNoCluster
		}
		s.MarkClusterClient()
		return run(s, args, w)
	}
}

// nodeName converts a node ID to the 40 hex digits that cluster clients expect.
func nodeName(id string) string {
	sum := sha1.Sum([]byte("raftkv node " + id))
	return hex.EncodeToString(sum[:])
}

var declClusterInfo = command{
	Command: spec.Command{
		Name: "INFO", Group: spec.Cluster, Flags: spec.Stale, Tips: []string{"nondeterministic_output"},
		Since: "3.0.0", Cost: "O(1)", Summary: "Returns the state of the cluster.",
	},
	run: cmdClusterInfo,
}

// cmdClusterInfo ends lines with CRLF because ioredis splits on it.
func cmdClusterInfo(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.topology()
	state, failed := "ok", 0
	if !t.leaderKnown {
		state, failed = "fail", resp.Slots
	}
	term := int64(s.Machine.Applied().Term)
	var b strings.Builder
	field := func(name string, value int64) {
		b.WriteString(name + ":" + strconv.FormatInt(value, 10) + "\r\n")
	}
	b.WriteString("cluster_state:" + state + "\r\n")
	field("cluster_slots_assigned", resp.Slots)
	field("cluster_slots_ok", int64(resp.Slots-failed))
	field("cluster_slots_pfail", int64(failed))
	field("cluster_slots_fail", 0)
	field("cluster_known_nodes", int64(len(s.nodes(&t))))
	field("cluster_size", 1)
	field("cluster_current_epoch", term)
	field("cluster_my_epoch", term)
	field("cluster_stats_messages_sent", 0)
	field("cluster_stats_messages_received", 0)
	field("total_cluster_links_buffer_limit_exceeded", 0)
	w.Verbatim("txt", b.String())
	return nil
}

var declClusterKeyslot = command{
	Command: spec.Command{
		Name: "KEYSLOT", Syntax: "key", Group: spec.Cluster, Flags: spec.Stale, Since: "3.0.0",
		Cost: "O(N), where N is the length of the key", Summary: "Returns a key's hash slot.",
	},
	run: cmdClusterKeyslot, Ordering: early,
}

func cmdClusterKeyslot(_ caller, args [][]byte, w *resp.Writer) error {
	w.Int(int64(resp.Slot(args[2])))
	return nil
}

var declClusterMyID = command{
	Command: spec.Command{
		Name: "MYID", Group: spec.Cluster, Flags: spec.Stale, Since: "3.0.0", Cost: "O(1)",
		Summary: "Returns this node's ID in Redis Cluster format.",
	},
	run: cmdClusterMyID, Ordering: early,
}

func cmdClusterMyID(s caller, _ [][]byte, w *resp.Writer) error {
	w.BulkString(nodeName(s.NodeID))
	return nil
}

var declClusterSlots = command{
	Command: spec.Command{
		Name: "SLOTS", Group: spec.Cluster, Flags: spec.Stale, Tips: []string{"nondeterministic_output"},
		Since: "3.0.0", Cost: "O(N), where N is the number of nodes",
		Summary: "Returns which nodes serve which slots, the master first.",
	},
	run: cmdClusterSlots,
}

// cmdClusterSlots fails if no leader is known. After an error, cluster clients keep their slot map
// and ask another node, whereas a reply without a master would overwrite the map.
//
// Unresponsive replicas are omitted. Replicas in standalone mode are omitted too, because clients
// may send their next CLUSTER SLOTS to any listed node.
func cmdClusterSlots(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.awaitTopology()
	switch {
	case t.leaderKnown && !t.reachable && s.Port().Outside:
		return route.ErrNoOutside
	case !t.hasReachableLeader():
		return api.ErrNoLeader
	}
	replicas := t.others[:0]
	for _, m := range t.others {
		if !isDown(&m) && !m.Ports.Standalone {
			replicas = append(replicas, m)
		}
	}
	w.Array(1)
	w.Array(3 + len(replicas))
	w.Int(0)
	w.Int(resp.Slots - 1)
	s.writeSlotsNode(w, t.master.Member)
	for i := range replicas {
		s.writeSlotsNode(w, replicas[i].Member)
	}
	return nil
}

func (s caller) writeSlotsNode(w *resp.Writer, m system.Member) {
	host, port := s.Endpoint(m)
	w.Array(4)
	w.BulkString(host)
	w.Int(int64(port))
	w.BulkString(nodeName(m.ID))
	w.Map(0) // metadata
}
