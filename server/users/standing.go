package users

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// Standing reports whether a node's users are those of its cluster, and if not, why.
type Standing uint8

// The standings. Only a Serving node serves data.
const (
	Serving       Standing = iota // the users are the cluster's, although they may be stale
	Unknown                       // the node has never had its cluster's users, or has yet to commit edits to its configuration
	Waiting                       // its group has not been added
	RecoveredHome                 // its group is the home group, and has not been added again
	Recovered                     // its group is another one, and has not been added again
	Retired                       // its group was removed or replaced
	Removed                       // the node was removed, or its cluster was replaced by a promotion
	Forked                        // the node holds another history, whose users the cluster may never have had
)

// position is what determines a node's Standing.
type position struct {
	known      bool // the node has caught up with this cluster, in this process or an earlier one
	membership api.Membership
	divergence api.Divergence
	shards     *shard.State
	group      string // "" in the home group; the value of --group until the state is loaded
}

func (p *position) standing(revision uint64) Standing {
	switch s := p.shards; {
	case p.membership == api.IsRemoved, p.membership == api.IsRetired:
		return Removed
	case p.divergence == api.LogForked:
		return Forked
	case s != nil && s.Status == shard.Retired:
		return Retired
	case !p.known:
		return Unknown
	case s == nil && (p.group == "" || revision > 0): // a group's first copy has a revision
		return Serving
	case s == nil || s.Status == shard.Waiting:
		return Waiting
	case s.Status == shard.Recovered && s.IsHome():
		return RecoveredHome
	case s.Status == shard.Recovered:
		return Recovered
	case s.Common == 0 && !s.IsHome():
		return Unknown
	}
	return Serving
}

// SetMembership records the node's membership. A joining node does not know the users until MarkCaughtUp.
func (u *Users) SetMembership(m api.Membership) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.position.membership, u.position.known = m, u.position.known && m != api.IsJoining
	u.publishLocked(u.Table().raw)
	u.notify() // a node that has bootstrapped must persist its users
}

// SetDivergence records whether the node differs from its cluster.
func (u *Users) SetDivergence(d api.Divergence) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.position.divergence = d
	u.publishLocked(u.Table().raw)
}

// MarkEstablished records that the node was already a member, possibly under an older binary. Those write no users
// file until a user is logged, so a node without logged users then needs no file to serve.
func (u *Users) MarkEstablished() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.Revision() == 0 { // excludes denyAll
		u.position.known = true
		u.publishLocked(u.Table().raw)
	}
}

// MarkFollowing records the users in a promoted cluster's snapshot, on a learner that has given up its data to
// follow that cluster. They are no older than the users that it had before, and it needs them to be promoted itself
// if the leader is lost before a read barrier.
func (u *Users) MarkFollowing(from *system.Users) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.position.known && from.Rev() >= u.Revision() { // excludes denyAll
		u.position.known = true
		u.publishLocked(from)
		u.notify()
	}
}

// SetShards records the sharding state of an initialized state machine.
func (u *Users) SetShards(s *shard.State) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.position.shards, u.position.group = s, ""; !s.IsHome() {
		u.position.group = s.Self
	}
	u.publishLocked(u.Table().raw)
}
