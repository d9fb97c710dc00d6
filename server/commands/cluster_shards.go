package commands

import (
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/route"
)

// layout is the cluster as the CLUSTER command shows it to one client, with a shard for each
// group. Building it contacts no other node, so a group that is down appears as it was last known.
type layout struct {
	shards  []*shardView // sorted by group name
	own     *shardView
	sharded bool
	waiting bool // the group has not been added, and knows no slots
}

type shardView struct {
	group      string
	term       uint64
	slots      []shard.Range
	master     string // the master's name, or "" if there is none
	reachable  bool   // nodes[0] is the master, and the client can use its address
	leaderless bool   // known only for this node's group
	nodes      []nodeView
}

type nodeView struct {
	api.MemberStatus
	name   string
	host   string
	port   int
	myself bool
	// placeholder marks this node if it is listed only because clients look for "myself".
	placeholder bool
}

// shardedElectionWait replaces electionWait in a sharded cluster. The reply then describes other
// groups too, so it must arrive before any client gives up.
const shardedElectionWait = 750 * time.Millisecond

func currentLayout(s caller) *layout { return newLayout(s, s.topology()) }

// awaitLayout is like currentLayout, but waits briefly for an election in this node's group.
func awaitLayout(s caller) *layout {
	switch {
	case !reportedShards(s).Sharded():
		return newLayout(s, s.awaitTopology())
	case hasLiveQuorum(s.Replicator.Members()):
		return newLayout(s, awaitLeader(s, shardedElectionWait))
	}
	return currentLayout(s)
}

func hasLiveQuorum(members []api.MemberStatus) bool {
	voters, alive := 0, 0
	for _, m := range members {
		voters += boolToInt(m.Voter)
		alive += boolToInt(m.Voter && m.Alive)
	}
	return 2*alive > voters
}

func newLayout(s caller, t topology) *layout {
	state := reportedShards(s)
	v := &layout{own: ownShard(s, &t, groupName(state)), sharded: state.Sharded()}
	v.shards = []*shardView{v.own}
	if !v.sharded {
		v.own.slots = []shard.Range{shard.All()}
		return v
	}
	v.waiting = state.Status == shard.Waiting
	if state.Status != shard.Retired { // otherwise the name may belong to this group's replacement
		v.own.slots = state.Owners.Of(state.Self).Ranges()
	}
	if v.own.leaderless && !v.own.reachable {
		// Some clients reject a map with gaps. Any member will redirect them once there is a leader.
		v.own.setMaster(v.own.nodes[0].ID)
	}
	for _, p := range state.Peers {
		if other := peerShard(s.Port(), p); len(other.nodes) > 0 {
			other.slots = state.Owners.Of(p.Name).Ranges()
			v.shards = append(v.shards, other)
		}
	}
	slices.SortFunc(v.shards, func(a, b *shardView) int { return strings.Compare(a.group, b.group) })
	return v
}

func ownShard(s caller, t *topology, group string) *shardView {
	v := &shardView{group: group, term: s.Machine.Applied().Term, leaderless: !t.leaderKnown}
	for _, m := range s.nodes(t) {
		n := nodeView{MemberStatus: m, name: groupNodeName(group, m.ID), myself: m.ID == s.NodeID}
		n.host, n.port = s.Endpoint(m.Member)
		n.placeholder = m.ID != t.master.ID && !slices.ContainsFunc(t.others, func(o api.MemberStatus) bool { return o.ID == m.ID })
		v.nodes = append(v.nodes, n)
	}
	v.setMaster(t.master.ID)
	return v
}

// peerShard describes another group, without the nodes that have no address for clients of the port.
func peerShard(via route.Port, p shard.Peer) *shardView {
	v := &shardView{group: p.Name, term: p.Term}
	for _, n := range p.Nodes {
		m := api.MemberStatus{Member: system.Member{ID: n.ID, Raft: n.Raft, RESP: n.RESP}, Alive: !n.Down}
		if host, port := via.Endpoint(m.Member, api.Ports{Outside: n.Outside}); port != 0 {
			v.nodes = append(v.nodes, nodeView{MemberStatus: m, name: groupNodeName(p.Name, n.ID), host: host, port: port})
		}
	}
	v.setMaster(p.Leader)
	return v
}

func (v *shardView) setMaster(id string) {
	if id != "" {
		v.master = groupNodeName(v.group, id)
	}
	if i := slices.IndexFunc(v.nodes, func(n nodeView) bool { return n.ID == id }); i >= 0 {
		v.nodes[0], v.nodes[i] = v.nodes[i], v.nodes[0]
		v.reachable = v.nodes[0].port != 0
	}
}

// shardOf returns the shard of the node with the given name.
func (v *layout) shardOf(name string) (*shardView, error) {
	for _, sh := range v.shards {
		if name != "" && sh.master == name || slices.ContainsFunc(sh.nodes, func(n nodeView) bool { return n.name == name }) {
			return sh, nil
		}
	}
	return nil, resp.Error("ERR Unknown node " + name)
}

func reportedShards(s caller) *shard.State { return fsm.ShardsOrWaiting(s.Machine, s.Group) }

func groupName(s *shard.State) string {
	if s.IsHome() {
		return shard.Home
	}
	return s.Self
}

// groupNodeName is like nodeName, but unique across groups. The nodes of the home group keep the
// names that they had before the cluster was sharded.
func groupNodeName(group, id string) string {
	if group == shard.Home {
		return nodeName(id)
	}
	sum := sha1.Sum([]byte("raftkv group " + group + " node " + id))
	return hex.EncodeToString(sum[:])
}
