package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Promoter carries out one node's steps of a promotion or a failback. Apart from Demote and Forget, its methods
// need no quorum. cluster/internal/promotion/DESIGN.md describes the protocol.
type Promoter interface {
	// State describes the node. If probe is set, a learner first checks which other nodes answer.
	State(ctx context.Context, probe bool) PromotionState
	// Prepare makes attempt the only one that this node will commit. candidate is the learner that it promotes.
	// It fails if a recent attempt chose one of the learners in without.
	Prepare(attempt, candidate string, without []string) error
	// Commit starts the promotion of this node, which then restarts as the only voter of a new cluster.
	Commit(ctx context.Context, r PromoteRequest) error
	// Rejoin makes a retired node restart without data, and wait to be added to the given cluster. seed is
	// the Raft address of a member.
	Rejoin(cluster, seed string) error
	// Demote makes a voter a permanent learner.
	Demote(ctx context.Context, id string) error
	// Forget stops sending the notice of a promotion to an old member.
	Forget(ctx context.Context, id string) error
}

// PromotionChecker is a Promoter that can rehearse the work that follows Commit.
type PromotionChecker interface {
	// Check is like State without a probe, but reads all of the node's data. Obstacle then covers damaged
	// files and a lack of space.
	Check(ctx context.Context) PromotionState
}

// A Rival is a node at a former or silent member's address that serves another cluster.
type Rival struct {
	ID, Raft, Cluster string
}

// PromotionState is a node's reply to RAFT.PROMOTE STATE, as JSON.
type PromotionState struct {
	Self    system.Member
	Cluster string
	Group   string // shard.Home if the cluster is not sharded
	Version uint64
	Role    Role
	Leader  string // its ID, or "" if the node knows none
	// Term and Index identify the last entry in the node's log or snapshot. They are 0 if it has no data.
	Term, Index uint64
	Members     []PromotionMember
	// Groups lists all groups, and is empty if the node knows of no other. Replayed is false if the node has
	// not applied its log since it started, so that Groups may be out of date.
	Groups   []GroupContact
	Revision uint64 // of the directory that lists Groups
	Replayed bool
	Losses   []string `json:",omitempty"` // see GroupStatus
	// OneSlot reports whether cross-slot is refuse, without which no second group can exist.
	OneSlot bool
	// UnappliedGroups reports that an entry which is not applied lists several groups. It is set only by a probe.
	UnappliedGroups bool `json:",omitempty"`
	// RecoveryPoint is a time before which the node has every acknowledged write, or zero.
	RecoveryPoint time.Time `json:",omitzero"`
	// HasLeader reports whether a leader contacted the node during the probe.
	HasLeader bool `json:",omitempty"`
	// Candidate is the learner that a recent attempt was about to promote.
	Candidate string `json:",omitempty"`
	// Provisional reports that the node has left its data for a new cluster, and becomes a Standby if that
	// cluster sends none. A Standby is retired, but can take part in another promotion with its old data.
	Provisional, Standby bool `json:",omitempty"`
	// Followed reports that the node has followed a promoted learner, and that this learner still votes.
	Followed bool `json:",omitempty"`
	// Obstacle is why the node could not move its data directory to a new cluster.
	Obstacle string `json:",omitempty"`
	// Denied lists the commands of a promotion that the caller's user may not run.
	Denied []string `json:",omitempty"`
	// Problem is why the node cannot become the first voter, and Failure why its last switch failed.
	Problem, Failure string `json:",omitempty"`

	Promotion *system.Promotion `json:",omitempty"` // the promotion that created the node's cluster
	Successor []string          `json:",omitempty"` // on a retired node: client addresses of the new cluster
}

// PromotionMember is a member as a PromotionState lists it.
type PromotionMember struct {
	system.Member
	Voter   bool
	Answers bool `json:",omitempty"` // set only by a probe
}

// GroupContact describes a group. Serves is set only by a probe.
type GroupContact struct {
	Name   string
	RESP   []string // the client addresses of its nodes, starting with the last known leader
	Serves bool     `json:",omitempty"`
}

// PromoteRequest asks a learner to become the first voter of a new cluster. It is sent as JSON.
type PromoteRequest struct {
	Attempt string
	Cluster string // the old cluster's UUID
	// Learners lists the other learners, which become voters. Without names the learners that are gone.
	Learners []system.Member
	Without  []string
	// Minority reports that the operator accepts a promotion without a majority of the learners.
	Minority bool
	// HasGroups reports that other groups exist, and NoGroups that the operator has confirmed the opposite.
	HasGroups, NoGroups bool
	// The receiving node sets the remaining fields.
	User, Address string    `json:"-"`
	RecoveryPoint time.Time `json:"-"`
}

// A Switch asks the process to stop its node, move the data directory to another cluster, and start again.
// The node is promoted if Promote is set, undoes a provisional join if FallBack is set, and otherwise joins
// Cluster without data.
type Switch struct {
	Promote *PromoteRequest
	Cluster string
	Dir     string // the directory's new UUID
	Seed    string // the Raft address of a member

	// Provisional lets the node fall back. Index and Addresses then describe Cluster, as in a notice.
	Provisional bool
	Index       uint64
	Addresses   []string

	FallBack bool
}

// IsLearner reports whether the node is a permanent learner.
func (s *PromotionState) IsLearner() bool {
	return s.Self.Learner && s.Cluster != "" && !s.Role.HasLeft() &&
		!slices.ContainsFunc(s.Members, func(m PromotionMember) bool { return m.ID == s.Self.ID && m.Voter })
}

// MayBePromoted reports whether the node can take part in a promotion. The followers of a promoted learner can,
// because that learner may be lost before they have a quorum without it.
func (s *PromotionState) MayBePromoted() bool { return s.IsLearner() || s.Standby || s.Followed }

// ReachesQuorum reports whether most voters answered the probe, counting the node itself.
func (s *PromotionState) ReachesQuorum() bool {
	answering, silent := s.Voters()
	if slices.Contains(silent, s.Self.ID) {
		return len(answering)+1 > len(silent)-1
	}
	return len(answering) > len(silent)
}

// Voters returns the IDs of the voters that answered the probe, and of those that did not.
func (s *PromotionState) Voters() (answering, silent []string) {
	for _, m := range s.Members {
		if m.Voter && m.Answers {
			answering = append(answering, m.ID)
		} else if m.Voter {
			silent = append(silent, m.ID)
		}
	}
	return answering, silent
}

// CheckPromotion returns a refusal unless this probed state allows a promotion in which the named learners
// take part, and those in without are gone. Unless minority is set, most learners must take part.
func (s *PromotionState) CheckPromotion(named, without []string, minority bool) error {
	switch answering, _ := s.Voters(); {
	case !s.MayBePromoted():
		return Refusef("%s is not a permanent learner", s.Self.ID)
	case s.Version < feature.Promotion:
		return Refusef("promotion needs cluster version %d; stop the learners, and use raftkv recover", feature.Promotion)
	case s.ReachesQuorum():
		return Refusef("the old quorum still answers: %s reaches the voters %s", s.Self.ID, strings.Join(answering, ", "))
	case s.HasLeader:
		return Refusef("the old quorum still answers: %s is in contact with its leader", s.Self.ID)
	}
	var present, gone []string
	for _, m := range s.Members {
		switch {
		case !s.Followed && (m.Voter || !m.Learner):
		case slices.Contains(named, m.ID):
			present = append(present, m.ID)
		case m.Answers:
			return Refusef("the learner %s is running, so it must take part: add its address (%s), or stop it", m.ID, m.RESP)
		case m.ID == s.Candidate:
			return Refusef("another run has chosen the learner %s, which may be restarting as the new leader: wait, and add its address (%s); if it is lost, restart %s first",
				m.ID, m.RESP, s.Self.ID)
		case !slices.Contains(without, m.ID):
			return Refusef("the learner %s does not take part: add its address (%s), or confirm with --without that it is gone", m.ID, m.RESP)
		default:
			gone = append(gone, m.ID)
		}
	}
	if len(gone) > 0 && len(present) <= len(gone) && !minority {
		return Refusef("the named learners are no majority, so another operator could promote %s too, and both clusters would accept writes: "+
			"if you have ruled that out, add --accept minority", strings.Join(gone, ", "))
	}
	return nil
}

// ErrRetired is the form of ErrRemoved for a node whose cluster was replaced by a promotion.
var ErrRetired error = retiredError{}

type retiredError struct{}

func (retiredError) Error() string {
	return "this node is retired, because the learners of its cluster were promoted; connect to them"
}

func (retiredError) Is(target error) bool { return target == ErrRemoved }
