package api

import (
	"fmt"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
)

// Role is a node's current role in its cluster.
type Role string

const (
	// Leader accepts writes.
	Leader Role = "leader"
	// Follower is a voter that replicates from the leader.
	Follower Role = "follower"
	// Candidate is a voter that is campaigning.
	Candidate Role = "candidate"
	// Learner replicates but does not vote.
	Learner Role = "learner"
	// Removed is the role of a node that is no longer a member and serves no data.
	Removed Role = "removed"
	// Retired is like Removed, for a node whose cluster was replaced by a promotion.
	Retired Role = "retired"
	// Diverged is the role of a node whose state differs from that of the other members at the same
	// log index, or whose log has another history. It serves no data and does not lead.
	Diverged Role = "diverged"
	// Down is the role of a member that the reporting node cannot reach.
	Down Role = "down"
)

// HasLeft reports whether r is Removed or Retired.
func (r Role) HasLeft() bool { return r == Removed || r == Retired }

// MemberStatus is a member as one node sees it.
type MemberStatus struct {
	system.Member
	Role Role
	// Voter reports whether the node is a voter, even if it is down.
	Voter bool
	// Suspended is set instead of Voter for a voter that may not vote until a leader has caught it up.
	Suspended bool
	// Inbound reports that the node keeps polling this node, although this node cannot reach it.
	Inbound bool
	// Alive reports whether the node responded in the last few seconds. The value is cached.
	Alive bool
	// Missed reports that the last poll failed or the connection closed. The node may still be
	// Alive.
	Missed bool
	// Heard and Ports come from the node's last response. Older is set if the node runs an older
	// binary that reports no ports and does not support SENTINEL.
	Heard LastResponse
	Ports Ports
	Older bool
	// Reachable reports whether the node responded to this status request. If not, MatchIndex, Lag,
	// LastContactMS and Knows are not valid.
	Reachable     bool
	MatchIndex    uint64
	Lag           uint64 // entries behind the last index known to the reporting node
	LastContactMS int64
	Knows         uint64 // newest supported cluster version; 0 if unknown
	// RecoveryPoint is set for a permanent learner, even if it is down.
	RecoveryPoint RecoveryPoint
	// Distant is set by a voter for a permanent learner in another region, to which it sends no clients.
	Distant bool
	// Problem explains why a responsive node cannot be relied on: other members cannot connect to
	// it, its binary is too old, or it has forked. It is normally empty.
	Problem string
	// ForkIndex is the index at which a diverged node's log parts from its leader's, or 0 if it does not.
	ForkIndex uint64
}

// DescribeFork describes a node with a ForkIndex. The result is a sentence without its subject, so the caller puts the
// node's name before it.
func DescribeFork(index uint64) string {
	return fmt.Sprintf("holds another history than the leader from log index %d, and keeps it until an operator discards it; see raftkv help two-histories", index)
}

// IsLearner reports whether the member is a permanent learner, whatever its current Role.
func (m *MemberStatus) IsLearner() bool { return m.Learner && !m.Voter && !m.Suspended }

// LastResponse describes a member's last response.
type LastResponse struct {
	Ago   time.Duration // time since the response, or since the first poll if there was none
	Index uint64        // the member's last log index
}

// BulkTimeout bounds a snapshot, audit or rebuild of the given amount of data. It allows for work
// that is throttled to 20% on a busy machine.
func BulkTimeout(bytes int64) time.Duration {
	return 10*time.Minute + time.Duration(bytes>>20)*time.Second
}

// ResponseTimeout is how long a member has to respond to a poll before MemberStatus.Missed is set.
const ResponseTimeout = 500 * time.Millisecond

// Status is the content of RAFT.STATUS. It is one node's view and is not confirmed by a quorum.
type Status struct {
	NodeID    string
	ClusterID string
	// ClusterVersion is the version in this node's state. An uninitialized node reports the version
	// that it would bootstrap with.
	ClusterVersion uint64
	Role           Role
	Term           uint64
	Leader         system.Member // zero if unknown
	CommitIndex    uint64
	AppliedIndex   uint64
	LastLogIndex   uint64
	SnapshotIndex  uint64
	ForkIndex      uint64 // see MemberStatus
	Slow           SlowEntry
	HungColdIO     time.Duration  // how long a read or write of a cold file has been hanging, or 0
	Nodes          []MemberStatus // sorted by ID
	// Unreachable holds the error for each member that is down or refuses this node's new connections.
	Unreachable map[string]string
	Audit       AuditReport // latest known audit report; zero if there is none
	// RequiredVersion is the version that a binary must support to open this node's data directory. It
	// exceeds ClusterVersion while an upgrade is being finalized.
	RequiredVersion uint64
	// NotRetired lists the members of a replaced cluster that do not know of the promotion yet.
	NotRetired []string
	// Branches lists the points at which the cluster's history has branched, oldest first.
	Branches []system.Branch
	Rivals   []Rival // sorted by address
}
