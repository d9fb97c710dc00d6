package shard

import (
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/feature"
)

// MaxSkew is how far the wall clocks of two groups may differ in a move, in milliseconds.
const MaxSkew = 1000

// Rejections that the mover recognizes by their text.
var (
	ErrBusy       = errors.New("waiting for another move to finish")
	ErrCanceled   = errors.New("the move was canceled")
	ErrIncomplete = errors.New("the copy is not complete")
	ErrEarly      = errors.New("the target's clock is behind the source's")
)

// Move describes the transfer of a range of slots. An Open step needs only ID, Slots, Bytes and Target.
type Move struct {
	ID             uint64 // random; a log index could repeat after a recovery
	Slots          Range
	Bytes          int64 // estimated size of the slots
	Source, Target string
	SourceID       string // the UUID of the group that sends the step
	Epoch          uint64 // of the slots, after the move
	// The target must have reached the source's directory revision, common revision and cluster version.
	Revision, Common, Version uint64
	// Kept marks the transfer of a KeptCopy to a recovered group. It changes no owner, and only the target logs it.
	Kept bool `json:",omitempty"`
}

// Result returns the ownership that a committed move establishes.
func (m *Move) Result() Span { return Span{m.Slots, Assignment{Group: m.Target, Epoch: m.Epoch}} }

// Stamp holds a group's clocks and counters. Clients must not see them decrease when a slot moves.
type Stamp struct {
	Now, Wall  int64  // log time and wall-clock time, in Unix milliseconds
	Fence      uint64 // last fencing token
	ScriptTime int64  // last result of TIME in a script, in microseconds
}

// Phase is the progress of an outgoing move.
type Phase string

// The phases after Open, Freeze and Give.
const (
	Copying  Phase = "copying"
	Freezing Phase = "frozen"
	Given    Phase = "given"
)

// Outgoing is a move as its source sees it.
type Outgoing struct {
	Move
	Term  uint64 // of Open
	Phase Phase
	Stamp Stamp // as of Open, and later as of Give
}

// Incoming is a move as its target sees it.
type Incoming struct {
	Move
	// Offset converts the source's log time to the target's. The source's clock was read first, so a key may
	// expire slightly late after the move, but never early.
	Offset int64
	Term   uint64 // of Expect
	Seq    uint64 // of the last payload
	Sealed bool   // the copy is complete, and only the source can end the move
	// Stored is how much the payloads have grown the keyspace. It is 0 below feature.KeptCopies.
	Stored int64 `json:",omitempty"`
}

func newIncoming(expect *Step, env *Env) *Incoming {
	return &Incoming{Move: expect.Move, Term: env.Term, Offset: env.Stamp.Now - expect.Stamp.Now}
}

// AbortMove returns s without its move, unless the group can no longer abort the move on its own. It
// returns s itself if nothing changes.
func (s *State) AbortMove() *State {
	if s == nil || (s.Out == nil || s.Out.Phase == Given) && (s.In == nil || s.In.Sealed) {
		return s
	}
	next := *s
	if s.In != nil {
		next.In = nil
	} else {
		next.Out = nil
	}
	return &next
}

// InTerm returns the state for an entry of the given term. A new leader aborts its predecessor's move.
func (s *State) InTerm(term uint64) *State {
	if s != nil && (s.In == nil && s.Out != nil && s.Out.Term != term || s.In != nil && s.In.Term != term) {
		return s.AbortMove()
	}
	return s
}

// Committing reports whether the group is in a move that AbortMove cannot end.
func (s *State) Committing() bool {
	return s != nil && (s.Out != nil && s.Out.Phase == Given || s.In != nil && s.In.Sealed)
}

// checkIdle returns an error if the group cannot begin a move.
func (s *State) checkIdle(env *Env) error {
	switch {
	case s.Status != Active:
		return fmt.Errorf("group %s is %s", s.Self, s.Status)
	case s.Out != nil || s.In != nil:
		return ErrBusy
	case env.Importing:
		return fmt.Errorf("group %s has an open import: see RAFT.IMPORT LIST", s.Self)
	}
	return nil
}

func (s *State) open(m Move, env *Env) error {
	if err := s.checkIdle(env); err != nil {
		return err
	}
	if _, ok := s.Group(m.Target); !ok || m.Target == s.Self || s.Owners.countIn(m.Slots, s.Self) != m.Slots.Len() {
		return fmt.Errorf("group %s cannot move slots %s to %s", s.Self, m.Slots, m.Target)
	}
	m.Source, m.SourceID, m.Epoch = s.Self, env.ID, s.Owners.MaxEpoch(m.Slots)+1
	m.Revision, m.Common, m.Version = s.Revision, s.Common, env.Version
	s.Out = &Outgoing{Move: m, Term: env.Term, Phase: Copying, Stamp: env.Stamp}
	return nil
}

func (s *State) advanceSource(st *Step, env *Env) error {
	if s.Out == nil || s.Out.ID != st.Move.ID {
		if st.Op == Done || st.Op == Cancel {
			return nil
		}
		return ErrCanceled
	}
	out := *s.Out
	switch s.Out = &out; {
	case st.Op == Cancel && out.Phase != Given:
		s.Out = nil
	case st.Op == Freeze && out.Phase != Given:
		out.Phase = Freezing
	case st.Op == Give && out.Phase == Freezing:
		if skewed(out.Stamp.Wall-out.Stamp.Now, env.Stamp.Wall-env.Stamp.Now) {
			return fmt.Errorf("the clock of group %s was changed during the move", s.Self)
		}
		out.Phase, out.Stamp = Given, env.Stamp
		if env.Version >= feature.KeptCopies {
			s.keep(KeptCopy{Slots: out.Slots, Target: out.Target, Epoch: out.Epoch, Move: out.ID, Bytes: out.Bytes, Stamp: env.Stamp})
		}
	case st.Op == Give && out.Phase == Given:
	case st.Op == Done && out.Phase == Given:
		s.Owners, s.Out = s.Owners.Set(out.Result()), nil
	default:
		return fmt.Errorf("%s is not allowed in phase %s", st.Op, out.Phase)
	}
	return nil
}

func (s *State) advanceTarget(st *Step, env *Env) error {
	m := &st.Move
	switch current := s.In != nil && s.In.ID == m.ID; {
	case m.Kept && s.Status != Recovered:
		return ErrCanceled
	case !m.Kept && s.Status != Active:
		return fmt.Errorf("group %s is %s", s.Self, s.Status)
	case m.Target != s.Self || !s.Has(m.Source, m.SourceID):
		return fmt.Errorf("group %s does not know this group %s", s.Self, m.Source)
	case !current && st.Op == Expect && m.Kept:
		return s.expectKept(st, env)
	case !current && st.Op == Expect:
		return s.expect(st, env)
	case !current && st.Op == Take && s.Owners.MaxEpoch(m.Slots) >= m.Epoch: // already taken; the reply was lost
		return nil
	case !current:
		return ErrCanceled
	}
	in := *s.In
	switch s.In = &in; {
	case st.Op == Take:
		return s.take(st.Stamp, env)
	case st.Op == Expect, st.Seq <= in.Seq: // a duplicate
	case st.Seq > in.Seq+1 || in.Sealed:
		return fmt.Errorf("payload %d does not follow payload %d", st.Seq, in.Seq)
	default:
		in.Seq, in.Sealed = st.Seq, st.Op == Seal
	}
	return nil
}

func (s *State) expect(st *Step, env *Env) error {
	if err := s.checkIdle(env); err != nil {
		return err
	}
	switch self, _ := s.Group(s.Self); {
	case !st.Move.Slots.Valid(), st.Move.Epoch <= s.Owners.MaxEpoch(st.Move.Slots), s.Owners.countIn(st.Move.Slots, s.Self) > 0:
		return ErrCanceled
	case self.Draining:
		return fmt.Errorf("group %s is being removed", s.Self)
	case s.Revision < st.Move.Revision || s.Common < st.Move.Common:
		return fmt.Errorf("group %s does not have the latest groups, users and settings yet", s.Self)
	case env.Version < st.Move.Version:
		return fmt.Errorf("group %s is at cluster version %d, but needs %d: upgrade its nodes", s.Self, env.Version, st.Move.Version)
	case skewed(st.Stamp.Wall, env.Stamp.Wall):
		return fmt.Errorf("the clocks of groups %s and %s differ by more than %d ms", st.Move.Source, s.Self, MaxSkew)
	case env.Stores(st.Move.Slots) && env.Version >= feature.KeptCopies:
		return ErrBusy // an earlier copy of the slots is still being deleted
	case env.Stores(st.Move.Slots):
		return fmt.Errorf("group %s is still deleting an earlier copy of these slots", s.Self)
	}
	s.In, s.Kept = newIncoming(st, env), withoutSlots(s.Kept, st.Move.Slots)
	return nil
}

// take completes an incoming move. It returns ErrEarly until the target's log time and wall clock have both
// reached the time of Give, because a key that a client saw expire could otherwise reappear. It waits at most
// 2*MaxSkew for the wall clock, which may have been set back.
func (s *State) take(given Stamp, env *Env) error {
	switch since := env.Stamp.Now - (given.Now + s.In.Offset); {
	case !s.In.Sealed:
		return ErrIncomplete
	case since < 0, env.Stamp.Wall < given.Wall && since < 2*MaxSkew:
		return ErrEarly
	case s.In.Kept:
		s.takeKept()
	default:
		s.Owners, s.In = s.Owners.Set(s.In.Result()), nil
	}
	return nil
}

func skewed(a, b int64) bool { return max(a-b, b-a) > MaxSkew }
