package api

import (
	"time"

	"github.com/raftkv/raftkv/fsm/system"
)

// Role is what a node is in its cluster at the moment.
type Role string

const (
	// Leader takes the writes.
	Leader Role = "leader"
	// Follower is a voter that follows.
	Follower Role = "follower"
	// Candidate is a voter that asks to become leader.
	Candidate Role = "candidate"
	// Learner follows without a vote.
	Learner Role = "learner"
	// Removed was removed from its cluster. It serves no data.
	Removed Role = "removed"
	// Diverged has a wrong state: it differs from the others' at the same index of the
	// log. It serves no data and does not lead until it is rebuilt.
	Diverged Role = "diverged"
	// Down does not answer, as far as the reporting node knows.
	Down Role = "down"
)

// MemberStatus is a member as one node sees it.
type MemberStatus struct {
	system.Member
	Role Role
	// Voter says whether the node has a vote, even if it is down.
	Voter bool
	// Alive says whether the node has answered within the last seconds. This node knows
	// it without asking.
	Alive bool
	// Missed says that the node has not answered the last question, or that its connection
	// has ended. It may still be Alive.
	Missed bool
	// Heard is about its last answer, and Ports is from that. Older says that its program
	// tells no ports; it does not know SENTINEL either.
	Heard Heard
	Ports Ports
	Older bool
	// Reachable says whether the node has answered just now. If not, MatchIndex, Lag,
	// LastContactMS and Knows mean nothing.
	Reachable     bool
	MatchIndex    uint64
	Lag           uint64 // how many entries it is behind the last index that the reporting node knows
	LastContactMS int64
	Knows         uint64 // the newest cluster version that its program knows; 0 if unknown
	// Problem says why the cluster cannot rely on a node although its process answers: other members
	// cannot connect to it, or its binary is too old. It is empty otherwise.
	Problem string
}

// Heard is a member's last answer.
type Heard struct {
	Ago   time.Duration // since the first question, if it has never answered
	Index uint64        // the last one in its log
}

// AnswerWait is how long a member has for an answer before it is Missed.
const AnswerWait = 500 * time.Millisecond

// Status is the content of RAFT.STATUS: what one node knows without asking a majority.
type Status struct {
	NodeID    string
	ClusterID string
	// ClusterVersion is the version in this node's state. A node without a cluster
	// reports the version that it would found one with.
	ClusterVersion uint64
	Role           Role
	Term           uint64
	Leader         system.Member // zero if unknown
	CommitIndex    uint64
	AppliedIndex   uint64
	LastLogIndex   uint64
	SnapshotIndex  uint64
	Slow           SlowEntry
	Nodes          []MemberStatus // ordered by id
	Audit          AuditReport    // the last one that this node knows of; zero if there is none
}
