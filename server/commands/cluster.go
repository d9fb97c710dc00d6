package commands

import (
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/session"
)

// clusterCommands returns the CLUSTER command, which presents the nodes as a Redis Cluster with a
// shard for each group. Its leader is the master and its other nodes are the replicas.
func clusterCommands() []command {
	return []command{declCluster(), declClusterScan}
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
	run: cmdClusterInfo, Ordering: early,
}

// cmdClusterInfo ends lines with CRLF because ioredis splits on it. The state is "ok" while any slot
// may be served, because ioredis does not connect otherwise.
func cmdClusterInfo(s caller, _ [][]byte, w *resp.Writer) error {
	v := s.currentLayout()
	var assigned, leaderless, down, nodes, size, epoch int64
	for _, sh := range v.shards {
		slots := sh.slots()
		for _, r := range slots {
			assigned += int64(r.Len())
			if sh.leaderless {
				leaderless += int64(r.Len())
			} else if sh.down {
				down += int64(r.Len())
			}
		}
		nodes += int64(len(sh.nodes))
		size += int64(boolToInt(len(slots) > 0))
		epoch = max(epoch, int64(sh.epoch))
	}
	state := "ok"
	if leaderless+down == assigned {
		state = "fail"
	}
	var b strings.Builder
	field := func(name string, value int64) {
		b.WriteString(name + ":" + strconv.FormatInt(value, 10) + "\r\n")
	}
	b.WriteString("cluster_state:" + state + "\r\n")
	field("cluster_slots_assigned", assigned)
	field("cluster_slots_ok", assigned-leaderless-down)
	field("cluster_slots_pfail", leaderless)
	field("cluster_slots_fail", down)
	field("cluster_known_nodes", nodes)
	field("cluster_size", size)
	field("cluster_current_epoch", epoch)
	field("cluster_my_epoch", int64(v.own.epoch))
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
	w.BulkString(groupNodeName(groupName(s.reportedShards()), s.shared.NodeID))
	return nil
}

var declClusterSlots = command{
	Command: spec.Command{
		Name: "SLOTS", Group: spec.Cluster, Flags: spec.Stale, Tips: []string{"nondeterministic_output"},
		Since: "3.0.0", Cost: "O(N), where N is the number of nodes",
		Summary: "Returns which nodes serve which slots, the master first.",
	},
	run: cmdClusterSlots, Ordering: early,
}

const errNoSlotMap resp.Error = "CLUSTERDOWN This node's group is not part of a cluster; see RAFT.GROUP ADD"

// cmdClusterSlots fails if the only group has no leader, or if there is nothing to list. After an
// error, cluster clients keep their slot map and ask another node, whereas a reply without a master
// would overwrite the map.
//
// Unresponsive replicas are omitted. Replicas in standalone mode are omitted too, because clients
// may send their next CLUSTER SLOTS to any listed node.
func cmdClusterSlots(s caller, _ [][]byte, w *resp.Writer) error {
	type row struct {
		shard.Range
		nodes []nodeView
	}
	var rows []row
	v := s.awaitLayout()
	for _, sh := range v.shards {
		if !sh.reachable {
			continue
		}
		nodes := slices.DeleteFunc(sh.nodes, func(n nodeView) bool {
			return n.name != sh.master && (n.placeholder || isDown(&n.MemberStatus) || n.Ports.Standalone)
		})
		for _, r := range sh.slots() {
			rows = append(rows, row{r, nodes})
		}
	}
	switch {
	case s.isRetired():
		return api.ErrRetired
	case !v.sharded && v.own.leaderless:
		return api.ErrNoLeader
	case len(rows) > 0:
	case v.waiting:
		return errNoSlotMap
	case s.Port().Outside:
		return route.ErrNoOutside
	default:
		return api.ErrNoLeader
	}
	slices.SortFunc(rows, func(a, b row) int { return a.First - b.First })
	w.Array(len(rows))
	for _, r := range rows {
		w.Array(2 + len(r.nodes))
		w.Int(int64(r.First))
		w.Int(int64(r.Last))
		for _, n := range r.nodes {
			w.Array(4)
			w.BulkString(n.host)
			w.Int(int64(n.port))
			w.BulkString(n.name)
			w.Map(0) // metadata
		}
	}
	return nil
}
