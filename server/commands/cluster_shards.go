package commands

import (
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/route"
)

// layout is the cluster as the CLUSTER command shows it to one client, with a shard for each group.
// Building it contacts no other group. A group that is down is shown with its last known master and slots.
type layout struct {
	shards  []*shardView // sorted by group name
	own     *shardView
	sharded bool
	waiting bool // the group has not been added, and knows no slots
}

type shardView struct {
	group      string
	epoch      uint64      // the Raft term, or configEpoch if there are several groups
	owners     shard.Table // lists the slots of all groups, or is nil if none are shown for this one
	master     string      // the master's name, or "" if there is none
	reachable  bool        // nodes[0] is the master, and the client can use its address
	leaderless bool        // known only for this node's group
	down       bool        // another group that does not answer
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

func (s caller) currentLayout() *layout { return s.newLayout(s.topology()) }

// awaitLayout is like currentLayout, but waits briefly for an election in this node's group.
func (s caller) awaitLayout() *layout {
	switch {
	case !s.reportedShards().Sharded():
		return s.newLayout(s.awaitTopology())
	case hasLiveQuorum(s.shared.Replicator.Members()):
		return s.newLayout(s.awaitLeader(shardedElectionWait))
	}
	return s.currentLayout()
}

func hasLiveQuorum(members []api.MemberStatus) bool {
	voters, alive := 0, 0
	for _, m := range members {
		voters += boolToInt(m.Voter)
		alive += boolToInt(m.Voter && m.Alive)
	}
	return 2*alive > voters
}

func (s caller) newLayout(t topology) *layout {
	state := s.reportedShards()
	v := &layout{own: s.ownShard(&t, groupName(state)), sharded: state.Sharded()}
	v.shards = []*shardView{v.own}
	if s.isRetired() {
		return v
	}
	if !v.sharded {
		v.own.owners = shard.Table{{Slots: shard.All(), Assignment: shard.Assignment{Group: v.own.group}}}
		return v
	}
	v.waiting = state.Status == shard.Waiting
	if state.Status != shard.Retired { // otherwise the name may belong to this group's replacement
		v.own.owners = state.Owners
	}
	if v.own.leaderless { // some clients reject a map with gaps
		v.own.setMaster(v.own.likelyMaster())
	}
	var down []string
	if s.shared.Groups != nil {
		down = s.shared.Groups.Down(s.Context())
	}
	for _, p := range state.Peers {
		if !t.atLearner && slices.ContainsFunc(p.Nodes, isDistant) {
			p.Nodes = slices.DeleteFunc(slices.Clone(p.Nodes), isDistant)
		}
		if other := peerShard(s.Port(), p, slices.Contains(down, p.Name)); len(other.nodes) > 0 {
			other.owners = state.Owners
			v.shards = append(v.shards, other)
		}
	}
	for _, sh := range v.shards {
		sh.epoch = configEpoch(state, sh.group, sh.epoch)
	}
	slices.SortFunc(v.shards, func(a, b *shardView) int { return strings.Compare(a.group, b.group) })
	return v
}

func isDistant(n shard.Node) bool { return n.Distant }

// configEpoch returns an epoch that no other group has, and that rises with the group's term. It
// includes the directory's revision, so that it does not fall when the group's position changes.
func configEpoch(state *shard.State, group string, term uint64) uint64 {
	position := slices.IndexFunc(state.Groups, func(g shard.Group) bool { return g.Name == group })
	return (term+state.Revision)*(shard.MaxGroups+1) + uint64(position+1)
}

func (s caller) ownShard(t *topology, group string) *shardView {
	v := &shardView{group: group, epoch: s.shared.Machine.Applied().Term, leaderless: !t.leaderKnown}
	for _, m := range s.nodes(t) {
		n := nodeView{MemberStatus: m, name: groupNodeName(group, m.ID), myself: m.ID == s.shared.NodeID}
		n.host, n.port = s.Endpoint(m.Member)
		n.placeholder = m.ID != t.master.ID && !slices.ContainsFunc(t.others, func(o api.MemberStatus) bool { return o.ID == m.ID })
		v.nodes = append(v.nodes, n)
	}
	v.setMaster(t.master.ID)
	return v
}

// peerShard describes another group, without the nodes that have no address for clients of the port.
func peerShard(via route.Port, p shard.Peer, down bool) *shardView {
	v := &shardView{group: p.Name, epoch: p.Term, down: down}
	for _, n := range p.Nodes {
		m := api.MemberStatus{Member: system.Member{ID: n.ID, Raft: n.Raft, RESP: n.RESP}, Alive: !n.Down && !down}
		if host, port := via.Endpoint(m.Member, api.Ports{Outside: n.Outside}); port != 0 {
			v.nodes = append(v.nodes, nodeView{MemberStatus: m, name: groupNodeName(p.Name, n.ID), host: host, port: port})
		}
	}
	v.setMaster(p.Leader)
	return v
}

// likelyMaster returns the member to report as master while this node knows no leader. Clients cache that
// answer for up to a minute, so it should be a member that can redirect them. If this node cannot reach a
// quorum, any leader is on the other side of the partition, so it prefers a member that it cannot reach.
func (v *shardView) likelyMaster() string {
	cutOff := v.isCutOff()
	rank := func(n nodeView) int {
		switch {
		case n.port == 0:
			return 0
		case n.myself:
			return 1
		case !n.Voter || isDown(&n.MemberStatus) != cutOff:
			return 2
		}
		return 3
	}
	return slices.MaxFunc(v.nodes, func(a, b nodeView) int { return rank(a) - rank(b) }).ID
}

// isCutOff reports whether this node reaches no quorum of the voters that it knows.
func (v *shardView) isCutOff() bool {
	voters, reached := 0, 0
	for _, n := range v.nodes {
		voters += boolToInt(n.Voter)
		reached += boolToInt(n.Voter && (n.myself || !isDown(&n.MemberStatus)))
	}
	return reached < voters && 2*reached <= voters
}

func (v *shardView) slots() []shard.Range { return v.owners.Of(v.group).Ranges() }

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

func (s caller) reportedShards() *shard.State {
	return s.shared.Machine.ShardsOrWaiting(s.shared.Group)
}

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
