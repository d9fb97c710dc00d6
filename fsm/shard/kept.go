package shard

import (
	"fmt"
	"slices"
)

// maxKept caps State.Kept. The oldest copies are released first.
const maxKept = 1024

// KeptCopy describes the keys of slots that a group has given away. The group keeps them hidden, in case the
// new owner loses its quorum and is recovered from a log that lacks them.
type KeptCopy struct {
	Slots  Range
	Target string // the new owner
	Epoch  uint64 // the copy has the writes of all lower epochs
	// Move and Bytes are the move's ID and size. They are 0 if this group lost the record of the move in a
	// recovery, in which case the copy may lack writes too. Bytes is only a first estimate: it dates from Open, and a
	// part of a copy gets a share by its number of slots. See fsm.Machine.KeptBytes.
	Move  uint64 `json:",omitempty"`
	Bytes int64  `json:",omitempty"`
	Stamp Stamp  // as of Give or Reinstate
}

// Releasable returns the kept copies, oldest first. It omits the copy of an outgoing move until the target has
// taken the slots.
func (s *State) Releasable() []KeptCopy {
	switch {
	case s == nil:
		return nil
	case s.Out == nil || s.Out.Phase != Given:
		return s.Kept
	}
	return withoutSlots(s.Kept, s.Out.Slots)
}

// Release returns s without the kept copies of r, whose keys become garbage. It returns s itself if nothing
// changes.
func (s *State) Release(r Range) *State {
	if !slices.ContainsFunc(s.Releasable(), func(k KeptCopy) bool { return k.Slots.Intersect(r).Valid() }) {
		return s
	}
	next := *s
	next.Kept = withoutSlots(s.Releasable(), r)
	for _, k := range s.Kept {
		if s.Out != nil && k.Slots.Intersect(s.Out.Slots).Valid() {
			next.Kept = append(next.Kept, k)
		}
	}
	return &next
}

// Copies returns the copies that this group can offer to a recovered group. If this group is recovered too, it
// may not know yet that it gave slots away, so it also offers the slots that it holds.
func (s *State) Copies() []KeptCopy { return slices.Concat(s.Kept, s.unconfirmed()) }

// unconfirmed returns the data of a recovered group whose ownership is not confirmed yet: its own slots, and
// the sealed copy of an incoming move.
func (s *State) unconfirmed() (copies []KeptCopy) {
	if s.Status != Recovered {
		return nil
	}
	for _, span := range s.Held() {
		copies = append(copies, KeptCopy{Slots: span.Slots, Epoch: span.Epoch + 1})
	}
	if in := s.In; in != nil && in.Sealed && !in.Kept {
		copies = append(copies, KeptCopy{Slots: in.Slots, Epoch: in.Epoch})
	}
	return copies
}

func (s *State) keep(k KeptCopy) {
	s.Kept = append(slices.Clip(s.Kept[max(len(s.Kept)+1-maxKept, 0):]), k)
}

func withoutSlots(copies []KeptCopy, r Range) (rest []KeptCopy) {
	for _, k := range copies {
		for _, outside := range [...]Range{{0, r.First - 1}, {r.Last + 1, All().Last}} {
			part := k
			if part.Slots = k.Slots.Intersect(outside); part.Slots.Valid() {
				part.Bytes = k.Bytes * int64(part.Slots.Len()) / int64(k.Slots.Len())
				rest = append(rest, part)
			}
		}
	}
	return rest
}

// reconcileCopies completes a Reinstate step; before is the state before that step. Slots that turn out to belong
// to another group become kept copies. The group stays recovered while it lacks the keys of any slot that it owns.
func (s *State) reconcileCopies(before *State, missing Table, env *Env) error {
	if !missing.Valid() {
		return errInvalidRange
	}
	if s.Missing = missing; len(missing) > 0 {
		s.Status = Recovered
	}
	for _, k := range before.unconfirmed() {
		for now := range s.Owners.Within(k.Slots) {
			if now.Group != s.Self && now.Epoch >= k.Epoch {
				s.keep(KeptCopy{Slots: now.Slots, Target: now.Group, Epoch: k.Epoch, Stamp: env.Stamp})
			}
		}
	}
	for _, r := range s.Held().Ranges() {
		for abandoned := range before.Missing.Within(r) {
			if env.Stores(abandoned.Slots) {
				return fmt.Errorf("group %s is still deleting a partial copy of slots %s", s.Self, abandoned.Slots)
			}
		}
		s.Kept = withoutSlots(s.Kept, r)
	}
	for _, span := range missing {
		s.Kept = withoutSlots(s.Kept, span.Slots)
	}
	return nil
}

// expectKept starts an incoming move that fills missing slots from another group's kept copy.
func (s *State) expectKept(st *Step, env *Env) error {
	switch m := &st.Move; {
	case !m.Slots.Valid() || s.Missing.countIn(m.Slots, m.Source) != m.Slots.Len():
		return ErrCanceled
	case s.In != nil || env.Stores(m.Slots):
		return ErrBusy
	}
	s.In = newIncoming(st, env)
	return nil
}

// takeKept ends such a move. The group already owns the slots, so they only stop being missing.
func (s *State) takeKept() {
	marked := slices.Clone(s.Missing.Set(Span{Slots: s.In.Slots}))
	s.Missing, s.In = slices.DeleteFunc(marked, func(span Span) bool { return span.Group == "" }), nil
}
