package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
)

// Promotion records that a cluster was created from a learner of another cluster. It is immutable, and
// stored as JSON, so field names are part of the format.
type Promotion struct {
	Replaces string // the old cluster's UUID
	HashID   string // the old cluster's State.HashID, which is kept so that no key has to move
	Node     string // the learner whose log was kept
	Index    uint64 // the last entry of that log
	// Time is when the learner was promoted. All writes acknowledged before RecoveryPoint were kept; it is
	// 0 if unknown. Both are in Unix milliseconds.
	Time, RecoveryPoint int64
	// User and Address identify the client that asked for the promotion.
	User, Address string
	// Pending lists the old members that have yet to acknowledge the notice of the promotion.
	Pending []OldMember `json:",omitempty"`
}

// OldMember is a member of a cluster that a promotion has replaced.
type OldMember struct {
	ID, Raft string
	// Cluster and Index are Promotion.Replaces and Promotion.Index. They differ from the current ones
	// if the member has missed several promotions.
	Cluster string
	Index   uint64
	// NewDir is the name of the member's data directory in the new cluster, or "" if it is to retire.
	NewDir string `json:",omitempty"`
}

// Encode returns the stored form of p.
func (p *Promotion) Encode() []byte {
	data, _ := json.Marshal(p) // cannot fail for these types
	return data
}

// DecodePromotion parses and validates the result of Encode.
func DecodePromotion(data []byte) (*Promotion, error) {
	p := new(Promotion)
	if err := json.Unmarshal(data, p); err != nil {
		return nil, fmt.Errorf("promotion: %w", err)
	}
	if p.Replaces == "" || p.HashID == "" {
		return nil, errors.New("promotion: no old cluster")
	}
	return p, nil
}

// Promotion returns the promotion that created the cluster, or nil.
func (s *State) Promotion() *Promotion {
	if s == nil {
		return nil
	}
	return s.promotion
}

// WithPromotion returns a copy of s with the given record.
func (s *State) WithPromotion(p *Promotion) *State {
	next := s.clone()
	next.promotion = p
	return next
}

// Pending returns the old members that have yet to acknowledge the notice of a promotion. The caller must not
// change the slice.
func (s *State) Pending() []OldMember {
	if p := s.Promotion(); p != nil {
		return p.Pending
	}
	return s.Timeline().Pending
}

const cmdNoticeDone = "NOTICE-DONE"

// NoticeDone returns a command that removes m from State.Pending. It is not an error if m is missing.
func NoticeDone(m OldMember) entry.Command { return command(cmdNoticeDone, m.Cluster, m.ID) }

func (s *State) endNotice(cluster, id string) *State {
	pending := slices.DeleteFunc(slices.Clone(s.Pending()), func(m OldMember) bool { return m.Cluster == cluster && m.ID == id })
	if s.promotion == nil {
		t := s.timeline
		t.Pending = pending
		return s.WithTimeline(t)
	}
	p := *s.promotion
	p.Pending = pending
	return s.WithPromotion(&p)
}
