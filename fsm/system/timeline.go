package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// A Timeline drops its oldest entries beyond these limits.
const (
	maxBranches = 64
	maxFormer   = 64
)

// Timeline lists the points at which a group's history has branched, and the duties that the branches have left.
// A history is the log of one cluster UUID. A Timeline is immutable, and stored as JSON from
// feature.Timelines, so field names are part of the format.
type Timeline struct {
	// Branches is ordered from the oldest to the start of the current history. It is empty if the cluster has
	// not branched since its bootstrap.
	Branches []Branch `json:",omitempty"`
	// Pending is Promotion.Pending of a cluster that was recovered after its promotion.
	Pending []OldMember `json:",omitempty"`
	// Former lists the members that the branches have left behind, until they are voters again or forgotten.
	Former []FormerMember `json:",omitempty"`
	// Heir is the Raft address that a recovered node had before its recovery. A cluster without a member at that
	// address may be a copy, such as a rehearsal, and so retires no one.
	Heir string `json:",omitempty"`
}

// Branch is the start of a history.
type Branch struct {
	Cluster string // the history's UUID
	Number  uint64 // one more than the parent's; a bootstrapped cluster has 1
	Parent  string `json:",omitempty"` // "" after the restore of a file that names no cluster
	Index   uint64 // the last entry that was kept of Parent, or 0 if it is unknown
	// Kept is the wall-clock time of that entry, or 0 if it is unknown. Time is when the branch was made, and is
	// later than Kept and than the previous branch. Both are in Unix milliseconds.
	Kept, Time int64
	Cause      Cause
	Node       string // the node whose state was kept
	// Run is equal in the groups that one run of raftkv promote has promoted. None of them accepts writes
	// before the last of these branches.
	Run string `json:",omitempty"`
}

// Cause is the operation that made a Branch.
type Cause string

// The causes. A promotion or recovery replaces the parent, whereas a restore may run next to it.
const (
	CausePromote Cause = "promote"
	CauseRecover Cause = "recover"
	CauseRestore Cause = "restore"
)

// FormerMember is a node that a branch has left behind.
type FormerMember struct {
	OldMember
	// Cause and Time are those of the branch.
	Cause Cause
	Time  int64
}

// Last returns the start of the current history.
func (t Timeline) Last() (Branch, bool) {
	if len(t.Branches) == 0 {
		return Branch{}, false
	}
	return t.Branches[len(t.Branches)-1], true
}

// Number returns the number of the current history.
func (t Timeline) Number() uint64 {
	last, _ := t.Last()
	return max(last.Number, 1)
}

// At returns the UUID of the history that was current at a time in Unix milliseconds. ok is false if t does
// not name that history.
func (t Timeline) At(ms int64) (cluster string, ok bool) {
	for _, b := range slices.Backward(t.Branches) {
		if b.Time <= ms {
			return b.Cluster, true
		}
		cluster = b.Parent
	}
	return cluster, cluster != ""
}

// Branch returns t with b as its current history. It sets b.Number, and raises b.Time if the clock is behind.
func (t Timeline) Branch(b Branch) Timeline {
	last, _ := t.Last()
	b.Number, b.Time = t.Number()+1, max(b.Time, b.Kept+1, last.Time+1)
	t.Branches = appendCapped(t.Branches, b, maxBranches)
	return t
}

// LeaveBehind returns t with m as a former member, which the last branch has left behind.
func (t Timeline) LeaveBehind(m OldMember) Timeline {
	last, _ := t.Last()
	t.Former = appendCapped(t.withoutFormer(m.ID).Former, FormerMember{m, last.Cause, last.Time}, maxFormer)
	return t
}

// FormerMember returns the former member with this ID.
func (t Timeline) FormerMember(id string) (FormerMember, bool) {
	if i := slices.IndexFunc(t.Former, func(m FormerMember) bool { return m.ID == id }); i >= 0 {
		return t.Former[i], true
	}
	return FormerMember{}, false
}

func (t Timeline) withoutFormer(id string) Timeline {
	t.Former = slices.DeleteFunc(slices.Clone(t.Former), func(m FormerMember) bool { return m.ID == id })
	return t
}

// appendCapped returns the last limit elements of all and v, without modifying all.
func appendCapped[T any](all []T, v T, limit int) []T {
	return append(slices.Clone(all[max(0, len(all)+1-limit):]), v)
}

// Encode returns the stored form of t.
func (t Timeline) Encode() []byte {
	data, _ := json.Marshal(t) // cannot fail for these types
	return data
}

// DecodeTimeline parses and validates the result of Encode.
func DecodeTimeline(data []byte) (t Timeline, err error) {
	if err := json.Unmarshal(data, &t); err != nil {
		return t, fmt.Errorf("timeline: %w", err)
	}
	if len(t.Branches) == 0 || len(t.Branches) > maxBranches || len(t.Former) > maxFormer {
		return t, errors.New("timeline: invalid length")
	}
	return t, nil
}

// Timeline returns the cluster's timeline. If none is stored, it has only the branch that Promotion describes.
func (s *State) Timeline() Timeline {
	t, stored := s.StoredTimeline()
	if p := s.Promotion(); !stored && p != nil {
		return t.Branch(Branch{Cluster: s.clusterID, Parent: p.Replaces, Index: p.Index, Kept: p.RecoveryPoint, Time: p.Time, Cause: CausePromote, Node: p.Node})
	}
	return t
}

// StoredTimeline returns the timeline that belongs in a snapshot, if any.
func (s *State) StoredTimeline() (Timeline, bool) {
	if s == nil {
		return Timeline{}, false
	}
	return s.timeline, len(s.timeline.Branches) > 0
}

// WithTimeline returns a copy of s with the given timeline, or s below feature.Timelines.
func (s *State) WithTimeline(t Timeline) *State {
	if s.Version() < feature.Timelines {
		return s
	}
	next := s.clone()
	next.timeline = t
	return next
}

const cmdFormerDel = "FORMER-DEL"

// FormerDel returns a command that removes a node from Timeline.Former. It is not an error if the node is missing.
func FormerDel(id string) entry.Command { return command(cmdFormerDel, id) }

func (s *State) dropFormer(id string) *State {
	if _, listed := s.timeline.FormerMember(id); !listed {
		return s
	}
	return s.WithTimeline(s.timeline.withoutFormer(id))
}
