package commands

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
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
			run: run,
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
	return []command{
		reports, count, keys,
		nondeterministic(sub("LINKS", "", "7.0.0", "Returns no links: there is no Redis cluster bus, because the nodes use Raft.", cmdClusterLinks)),
		sub("MYSHARDID", "", "7.2.0", "Returns the ID of the only shard.", cmdClusterMyshardid),
		nondeterministic(sub("NODES", "", "3.0.0", "Describes the nodes, one per line.", cmdClusterNodes)),
		replicas("REPLICAS", "5.0.0"),
		nondeterministic(sub("SHARDS", "", "7.0.0", "Describes the only shard, with its slots and nodes.", cmdClusterShards)),
		slaves,
	}
}

// clusterName returns the cluster ID as 40 hex digits. It is the same on every node and serves as
// both shard ID and replication ID.
func (s caller) clusterName() string {
	sum := sha1.Sum([]byte("raftkv cluster " + s.Machine.ClusterID()))
	return hex.EncodeToString(sum[:])
}

// nodeLine formats a line of CLUSTER NODES, without the newline: eight fields, plus the slots for
// the master. An unresponsive node is flagged "fail" if there is a leader (and hence a quorum), and
// "fail?" otherwise. See redis/src/cluster.c:clusterGenNodeDescription.
func (s caller) nodeLine(m *api.MemberStatus, t *topology) string {
	host, port := s.Endpoint(m.Member)
	_, bus := route.HostPort(m.Raft)
	var flags []string
	me := m.ID == s.NodeID
	if me {
		flags = append(flags, "myself")
	}
	master, slots, link := "-", "", "connected"
	if m.ID == t.master.ID {
		flags = append(flags, "master")
		slots = fmt.Sprintf(" 0-%d", resp.Slots-1)
	} else {
		flags = append(flags, "slave")
		if t.master.ID != "" {
			master = nodeName(t.master.ID)
		}
	}
	if !me && !m.Alive {
		link = "disconnected"
		flags = append(flags, map[bool]string{true: "fail", false: "fail?"}[t.leaderKnown])
	}
	return fmt.Sprintf("%s %s:%d@%d %s %s 0 0 %d %s%s",
		nodeName(m.ID), host, port, bus, strings.Join(flags, ","), master, s.Machine.Applied().Term, link, slots)
}

func cmdClusterNodes(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.topology()
	nodes := s.nodes(&t)
	var b strings.Builder
	for i := range nodes {
		b.WriteString(s.nodeLine(&nodes[i], &t) + "\n")
	}
	w.Verbatim("txt", b.String())
	return nil
}

func cmdClusterReplicas(s caller, args [][]byte, w *resp.Writer) error {
	t := s.topology()
	nodeID := string(args[2])
	if t.master.ID == "" || nodeName(t.master.ID) != nodeID {
		for _, m := range s.nodes(&t) {
			if nodeName(m.ID) == nodeID {
				return resp.Error("ERR The specified node is not a master")
			}
		}
		return resp.Error("ERR Unknown node " + nodeID)
	}
	w.Array(len(t.others))
	for i := range t.others {
		w.BulkString(s.nodeLine(&t.others[i], &t))
	}
	return nil
}

// cmdClusterShards queries the other nodes for their log indexes. The shard has no slots while no
// master is known. See redis/src/cluster.c:addNodeDetailsToShardReply.
func cmdClusterShards(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.awaitTopology()
	ctx, cancel := context.WithTimeout(s.Context(), roleTimeout)
	defer cancel()
	applied := s.Machine.Applied().Index
	offsets := map[string]uint64{s.NodeID: applied}
	for _, m := range s.srv.inspector.Status(ctx).Nodes {
		if m.Reachable && m.ID != s.NodeID {
			offsets[m.ID] = min(m.MatchIndex, applied)
		}
	}
	w.Array(1)
	w.Map(2)
	w.BulkString("slots")
	if !t.reachable {
		w.Array(0)
	} else {
		w.Array(2)
		w.Int(0)
		w.Int(resp.Slots - 1)
	}
	w.BulkString("nodes")
	nodes := s.nodes(&t)
	w.Array(len(nodes))
	for i := range nodes {
		role := "replica"
		if nodes[i].ID == t.master.ID {
			role = "master"
		}
		s.writeShardNode(w, &nodes[i], role, offsets[nodes[i].ID])
	}
	return nil
}

func (s caller) writeShardNode(w *resp.Writer, m *api.MemberStatus, role string, offset uint64) {
	host, port := s.Endpoint(m.Member)
	health := "fail"
	if !isDown(m) || m.ID == s.NodeID {
		health = "online"
	}
	w.Map(7)
	w.BulkString("id")
	w.BulkString(nodeName(m.ID))
	if s.srv.TLS != nil {
		w.BulkString("tls-port")
	} else {
		w.BulkString("port")
	}
	w.Int(int64(port))
	w.BulkString("ip")
	w.BulkString(host)
	w.BulkString("endpoint")
	w.BulkString(host)
	w.BulkString("role")
	w.BulkString(role)
	w.BulkString("replication-offset")
	w.Int(int64(offset))
	w.BulkString("health")
	w.BulkString(health)
}

func cmdClusterReports(s caller, args [][]byte, w *resp.Writer) error {
	t := s.topology()
	nodeID := string(args[2])
	for _, m := range s.nodes(&t) {
		if nodeName(m.ID) == nodeID {
			w.Int(0)
			return nil
		}
	}
	return resp.Error("ERR Unknown node " + nodeID)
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

// slotBarrier waits until a local read of a slot's keys is linearizable. It works on any node.
func (s caller) slotBarrier() error {
	for range 3 { // retried only if leadership changes
		now, err := s.Replicator.FollowerBarrier(s.Context())
		if err != nil {
			return err
		}
		if due, ok := s.Machine.NextDue(); !ok || due > now {
			return nil
		}
		var other *api.NotLeaderError
		if err = s.Replicator.Tick(s.Context(), now); !errors.As(err, &other) {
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
	w.Int(int64(s.Machine.CountKeysInSlot(int(slot))))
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
	total := s.Machine.CountKeysInSlot(int(slot))
	keys := s.Machine.KeysInSlot(int(slot), int(min(count, int64(total))))
	w.Array(len(keys))
	for _, k := range keys {
		w.Bulk(k)
	}
	return nil
}
