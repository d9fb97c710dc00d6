package commands

import (
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
)

// clusterNodeCommands returns the CLUSTER subcommands that describe nodes and slots.
func clusterNodeCommands() []command {
	sub := func(name, syntax, since, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Cluster, Flags: spec.Stale, Since: since,
				Cost: "O(N), where N is the number of nodes", Summary: summary,
			},
			run: run, Ordering: early,
		}
	}
	nondeterministic := func(c command) command {
		c.Tips = []string{"nondeterministic_output"}
		return c
	}
	replicas := func(name, since string) command {
		c := nondeterministic(sub(name, "node-id", since, "Lists a master's replicas.", cmdClusterReplicas))
		c.Flags |= spec.Admin
		return c
	}
	slaves := replicas("SLAVES", "3.0.0")
	slaves.Deprecated = "5.0.0; `CLUSTER REPLICAS`"
	count := sub("COUNTKEYSINSLOT", "slot", "3.0.0", "Returns the number of keys in a hash slot.", cmdClusterCountkeysinslot)
	count.Cost = "O(log(N)), where N is the number of keys"
	keys := nondeterministic(sub("GETKEYSINSLOT", "slot count", "3.0.0", "Returns key names in a hash slot.", cmdClusterGetkeysinslot))
	keys.Cost = "O(N), where N is the number of keys asked for"
	reports := nondeterministic(sub("COUNT-FAILURE-REPORTS", "node-id", "3.0.0",
		"Returns 0 for a node of the cluster: nodes exchange no failure reports, because Raft elects the leader.", cmdClusterReports))
	reports.Flags |= spec.Admin
	shards := nondeterministic(sub("SHARDS", "", "7.0.0", "Describes each shard, with its slots and nodes.", cmdClusterShards))
	// These replies must reflect the connection's earlier writes, so the commands cannot run ahead of them.
	count.Early, keys.Early, shards.Early = false, false, false
	return []command{
		reports, count, keys,
		nondeterministic(sub("LINKS", "", "7.0.0", "Returns no links: there is no Redis cluster bus, because the nodes use Raft.", cmdClusterLinks)),
		sub("MYSHARDID", "", "7.2.0", "Returns the ID of this node's shard.", cmdClusterMyshardid),
		nondeterministic(sub("NODES", "", "3.0.0", "Describes the nodes, one per line.", cmdClusterNodes)),
		replicas("REPLICAS", "5.0.0"),
		shards,
		slaves,
	}
}

// clusterName returns the cluster ID as 40 hex digits. It is the same on every node of a group, and
// serves as both shard ID and replication ID.
func (s caller) clusterName() string {
	sum := sha1.Sum([]byte("raftkv cluster " + s.shared.Machine.ClusterID()))
	return hex.EncodeToString(sum[:])
}

// nodeLine formats a line of CLUSTER NODES, without the newline: eight fields, plus the slots for
// the master. An unresponsive node is flagged "fail" if there is a leader (and hence a quorum), and
// "fail?" otherwise. With dropFailed, a failed replica is also flagged "noaddr". See
// redis/src/cluster.c:clusterGenNodeDescription.
func (v *shardView) nodeLine(n *nodeView, dropFailed bool) string {
	_, bus := route.HostPort(n.Raft)
	var flags []string
	if n.myself {
		flags = append(flags, "myself")
	}
	var slots strings.Builder
	master, link := "-", "connected"
	if n.name == v.master {
		flags = append(flags, "master")
		for _, r := range v.slots() {
			slots.WriteString(" " + r.String())
		}
	} else {
		flags = append(flags, "slave")
		master = cmp.Or(v.master, master)
	}
	if !n.myself && !n.Alive {
		link = "disconnected"
		flags = append(flags, map[bool]string{false: "fail", true: "fail?"}[v.leaderless])
		if dropFailed && !v.leaderless && n.name != v.master {
			flags = append(flags, "noaddr")
		}
	}
	return fmt.Sprintf("%s %s:%d@%d %s %s 0 0 %d %s%s",
		n.name, n.host, n.port, bus, strings.Join(flags, ","), master, v.epoch, link, slots.String())
}

// waitsForFailedNodes reports whether the client is Lettuce 7 or later. Lettuce ignores the flag "fail", and keeps a
// dead node's commands queued until they time out. If the node is flagged "noaddr", Lettuce sends them to the new
// master. Earlier versions must not see "noaddr": by default they do not refresh their topology, so they would still
// reject the node after it has returned.
func (s caller) waitsForFailedNodes() bool {
	name, version := s.Library()
	major, _, _ := strings.Cut(version, ".")
	n, err := strconv.Atoi(major)
	return strings.HasPrefix(name, "Lettuce") && err == nil && n >= 7
}

// cmdClusterNodes names a master even if this node is cut off and remembers none. Redisson asks only the node that it
// knows as master, so it would otherwise never look at the other side of the partition.
func cmdClusterNodes(s caller, _ [][]byte, w *resp.Writer) error {
	v := s.currentLayout()
	if v.own.master == "" && !s.isRetired() && v.own.isCutOff() {
		v.own.setMaster(v.own.likelyMaster())
	}
	dropFailed := s.waitsForFailedNodes()
	var b strings.Builder
	for _, sh := range v.shards {
		for i := range sh.nodes {
			b.WriteString(sh.nodeLine(&sh.nodes[i], dropFailed) + "\n")
		}
	}
	w.Verbatim("txt", b.String())
	return nil
}

func cmdClusterReplicas(s caller, args [][]byte, w *resp.Writer) error {
	name := string(args[2])
	sh, err := s.currentLayout().shardOf(name)
	switch {
	case err != nil:
		return err
	case sh.master != name:
		return resp.Error("ERR The specified node is not a master")
	}
	var lines []string
	for _, n := range sh.nodes {
		if n.name != name && !n.placeholder {
			lines = append(lines, sh.nodeLine(&n, false))
		}
	}
	writeStrings(w, lines)
	return nil
}

// cmdClusterShards reports log indexes as replication offsets. A shard has no slots while no master is
// known. See
// redis/src/cluster.c:addNodeDetailsToShardReply.
func cmdClusterShards(s caller, _ [][]byte, w *resp.Writer) error {
	v := s.awaitLayout()
	offsets := s.offsets(v)
	w.Array(len(v.shards))
	for _, sh := range v.shards {
		if !sh.reachable {
			sh.owners = nil
		}
		w.Map(2)
		w.BulkString("slots")
		slots := sh.slots()
		w.Array(2 * len(slots))
		for _, r := range slots {
			w.Int(int64(r.First))
			w.Int(int64(r.Last))
		}
		w.BulkString("nodes")
		w.Array(len(sh.nodes))
		for _, n := range sh.nodes {
			role := "replica"
			if n.name == sh.master {
				role = "master"
			}
			s.writeShardNode(w, &n, role, offsets[sh.group][n.ID])
		}
	}
	return nil
}

func (s caller) writeShardNode(w *resp.Writer, n *nodeView, role string, offset uint64) {
	health := "fail"
	if !isDown(&n.MemberStatus) || n.myself {
		health = "online"
	}
	w.Map(7)
	w.BulkString("id")
	w.BulkString(n.name)
	if s.srv.TLS != nil {
		w.BulkString("tls-port")
	} else {
		w.BulkString("port")
	}
	w.Int(int64(n.port))
	w.BulkString("ip")
	w.BulkString(n.host)
	w.BulkString("endpoint")
	w.BulkString(n.host)
	w.BulkString("role")
	w.BulkString(role)
	w.BulkString("replication-offset")
	w.Int(int64(offset))
	w.BulkString("health")
	w.BulkString(health)
}

func cmdClusterReports(s caller, args [][]byte, w *resp.Writer) error {
	if _, err := s.currentLayout().shardOf(string(args[2])); err != nil {
		return err
	}
	w.Int(0)
	return nil
}

func cmdClusterMyshardid(s caller, _ [][]byte, w *resp.Writer) error {
	w.BulkString(s.clusterName())
	return nil
}

func cmdClusterLinks(_ caller, _ [][]byte, w *resp.Writer) error {
	w.Array(0)
	return nil
}

const (
	errSlot        resp.Error = "ERR Invalid slot"
	errSlotOrCount resp.Error = "ERR Invalid slot or number of keys"
)

// slotBarrier waits until a local read of a slot's keys is linearizable, and authorizes the command again because
// the users may have changed. It works on any node.
func (s caller) slotBarrier() error {
	for range 3 { // retried only if leadership changes
		now, err := s.shared.Replicator.FollowerBarrier(s.Context())
		if err == nil {
			_, err = s.Author()
		}
		if err != nil {
			return err
		}
		if due, ok := s.shared.Machine.NextDue(); !ok || due > now {
			return nil
		}
		var other *api.NotLeaderError
		if err = s.shared.Replicator.Tick(s.Context(), now); !errors.As(err, &other) {
			return err
		}
	}
	return api.ErrOverloaded
}

// cmdClusterCountkeysinslot counts keys in database 0, the only database in Redis Cluster.
func cmdClusterCountkeysinslot(s caller, args [][]byte, w *resp.Writer) error {
	slot, ok := decimal.ParseInt(args[2])
	switch {
	case !ok:
		return resp.ErrNotInteger
	case slot < 0 || slot >= resp.Slots:
		return errSlot
	}
	if err := s.slotBarrier(); err != nil {
		return err
	}
	w.Int(int64(s.shared.Machine.CountKeysInSlot(int(slot))))
	return nil
}

func cmdClusterGetkeysinslot(s caller, args [][]byte, w *resp.Writer) error {
	slot, ok1 := decimal.ParseInt(args[2])
	count, ok2 := decimal.ParseInt(args[3])
	switch {
	case !ok1 || !ok2:
		return resp.ErrNotInteger
	case slot < 0 || slot >= resp.Slots || count < 0:
		return errSlotOrCount
	}
	if err := s.slotBarrier(); err != nil {
		return err
	}
	total := s.shared.Machine.CountKeysInSlot(int(slot))
	keys := s.shared.Machine.KeysInSlot(int(slot), int(min(count, int64(total))))
	w.Array(len(keys))
	for _, k := range keys {
		w.Bulk(k)
	}
	return nil
}
