package shard

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// CommandName is the name of the system command that carries a Step.
const CommandName = "SHARD"

// Op is the kind of a Step.
type Op string

// The steps that change the groups.
const (
	Await     Op = "AWAIT"     // makes an empty cluster a waiting group
	Configure Op = "CONFIGURE" // sets the next Directory, in the home group
	Enroll    Op = "ENROLL"    // gives a waiting group its first Map
	Learn     Op = "LEARN"     // merges a Map, which may be partial
	Reinstate Op = "REINSTATE" // activates a recovered group, given the owners that all groups know
)

// The steps of a move, in order. Each may be repeated.
const (
	Open   Op = "OPEN"   // source
	Expect Op = "EXPECT" // target
	Copy   Op = "COPY"   // target
	Freeze Op = "FREEZE" // source
	Seal   Op = "SEAL"   // target; also the last Copy
	Give   Op = "GIVE"   // source; the commit point
	Take   Op = "TAKE"   // target
	Done   Op = "DONE"   // source
	Cancel Op = "CANCEL" // source, before Give
	Drop   Op = "DROP"   // target, once the source has canceled
	Abort  Op = "ABORT"  // target, if the source is silent; no effect after Seal
)

// Release turns the kept copies of Move.Slots into garbage.
const Release Op = "RELEASE"

// Step is a logged change to the State.
type Step struct {
	Op    Op     `json:"-"`
	Name  string `json:",omitempty"` // Await
	Map   Map    `json:",omitzero"`  // Configure, Enroll, Learn and Reinstate
	Move  Move   `json:",omitzero"`  // the steps of a move
	Seq   uint64 `json:",omitempty"` // Copy and Seal, counting from 1
	Stamp Stamp  `json:",omitzero"`  // the source's, from Expect to Take; the minimum fencing token in Reinstate
	// Missing is the next State.Missing, in Reinstate.
	Missing Table `json:",omitempty"`
	// Amends is set if Map.Plan has only the changes to the plan of the previous revision. Since feature.PlanChanges.
	Amends bool `json:",omitempty"`
	// Keys and Replies are the payloads of Copy and Seal. Each comes from a Stream, and may be empty.
	Keys, Replies []byte `json:"-"`
	// Packed makes Command use a PackedMap.
	Packed bool `json:"-"`
}

// Env holds the other replicated state that steps depend on.
type Env struct {
	ID        string // this group's UUID
	HashID    string // the UUID that determines the hash key, if a promotion has kept another than ID
	Version   uint64 // its cluster version
	Term      uint64
	Stamp     Stamp
	Used      bool // it has ever held a key
	OneSlot   bool // it rejects cross-slot commands
	Importing bool
	// Stores reports whether any data of these slots is stored, even if hidden.
	Stores func(Range) bool
}

// A Stream reads one kind of data from the slots of an outgoing move: first all of it, then whatever
// changes. Applying its payloads in order makes the target's copy equal to the source's.
type Stream interface {
	// Next returns a payload of at most limit bytes, or nothing if the stream has caught up with the
	// applied entries. The caller owns the payload. After an error the move must be canceled.
	Next(limit int) ([]byte, error)
	// Pending estimates the bytes that Next has yet to return.
	Pending() int64
	Close()
}

// Command returns the system command for st.
func (st *Step) Command() entry.Command {
	var body any = st
	if st.Packed {
		body = struct {
			*Step
			Map PackedMap `json:",omitzero"`
		}{st, st.Map.Packed()}
	}
	return entry.Command{Args: [][]byte{[]byte(CommandName), []byte(st.Op), encode(body), st.Keys, st.Replies}}
}

// Shorten removes what s already has from the map of a Configure or Learn step, for a group at the given version. The
// step must be applied to s, or to a later state.
func (st *Step) Shorten(s *State, version uint64) {
	m := &st.Map
	if st.Op == Learn {
		m.Owners = s.newOwners(m.Owners)
	}
	follows := s.Revision > 0 && m.Revision == s.Revision+1
	if (st.Op == Configure || st.Op == Learn) && follows && m.Plan.complete() && version >= feature.PlanChanges {
		m.Plan, st.Amends = m.Plan.Changes(s.Plan), true
	}
}

// wholeMap returns the map of a Configure or Learn step. If s is past the revision that the step amends, it does not accept
// the directory. If a recovery has omitted that revision, the plan lacks its changes: permanently in the home group, and in
// another group until it is added again. That is safe, because no plan decides who owns a slot.
func (st *Step) wholeMap(s *State) *Map {
	m := st.Map
	if st.Amends && m.Plan.Valid() {
		m.Plan = s.Plan.Amend(m.Plan)
	}
	return &m
}

// ParseStep is the inverse of Command. The payloads alias args.
func ParseStep(args [][]byte) (*Step, error) {
	st := new(Step)
	if len(args) != 5 || string(args[0]) != CommandName || json.Unmarshal(args[2], st) != nil || !st.Map.Owners.Valid() {
		return nil, errors.New("malformed sharding step")
	}
	st.Op, st.Keys, st.Replies = Op(args[1]), args[3], args[4]
	return st, nil
}

// Apply returns the state after a step, or s and the reason for rejecting the step.
func (s *State) Apply(st *Step, env *Env) (*State, error) {
	var next State
	switch {
	case s != nil:
		next = *s
	case st.Op == Configure:
		next = *Initial(env.ID)
		next.Cluster = cmp.Or(env.HashID, env.ID)
	case st.Op == Await && (env.Used || st.Name == Home):
		return s, errors.New("only a new, empty cluster can become a group")
	case st.Op == Await:
		next = State{Self: st.Name, Status: Waiting}
	default:
		return s, errors.New("this cluster has no groups")
	}
	err := next.run(st, env)
	if err == nil {
		err = next.validate()
	}
	if err != nil {
		return s, err
	}
	if next.owned == nil || !next.Owners.Equal(s.Owners) {
		next.owned = next.Owners.setOf(next.Self)
	}
	return &next, nil
}

// run changes s in place. It replaces, but never modifies, what s points to.
func (s *State) run(st *Step, env *Env) error {
	switch st.Op {
	case Await:
		if s.Self != st.Name {
			return fmt.Errorf("this is already group %s", s.Self)
		}
		return nil
	case Configure:
		return s.configure(st.wholeMap(s), env)
	case Enroll:
		return s.enroll(&st.Map, env)
	case Learn:
		return s.learn(st.wholeMap(s), env)
	case Reinstate:
		before := *s
		if err := s.reinstate(&st.Map, env); err != nil || env.Version < feature.KeptCopies {
			return err
		}
		return s.reconcileCopies(&before, st.Missing, env)
	case Release:
		*s = *s.Release(st.Move.Slots)
		return nil
	case Open:
		return s.open(st.Move, env)
	case Freeze, Give, Done, Cancel:
		return s.advanceSource(st, env)
	case Expect, Copy, Seal, Take:
		return s.advanceTarget(st, env)
	case Drop, Abort:
		if s.In != nil && s.In.ID == st.Move.ID && (st.Op == Drop || !s.In.Sealed) {
			s.In = nil
		}
		return nil
	}
	return fmt.Errorf("unknown sharding step %.32q", st.Op)
}
