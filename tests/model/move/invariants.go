package move

// The violations that the model detects.
const (
	TwoOwners  = "two groups serve a slot"
	LostWrite  = "the owner lacks an acknowledged write"
	StaleRead  = "a read misses an acknowledged write"
	RunsTwice  = "a retried command would run again"
	FenceFalls = "a fencing token would not rise"
	Orphaned   = "a slot stays without an owner"
	Stuck      = "a group stays in a move"
)

// check returns the first violation in s, or "".
func (m *Model) check(s *state) string {
	for slot, acked := range s.acked[:m.Slots] {
		if s.owners(slot) > 1 {
			return TwoOwners
		}
		for _, g := range s.groups {
			switch r := g.slots[slot]; {
			case !r.owned && !m.has(ReadsCheckOwner) && r.value != absent && r.value != acked.value:
				return StaleRead
			case !r.owned:
			case r.value != acked.value:
				return LostWrite
			case r.replies != acked.writes:
				return RunsTwice
			case g.fence < acked.fence:
				return FenceFalls
			}
		}
	}
	return (&world{m, *s}).settle()
}

// settle ends all faults and lets the leaders retry and time out. It returns a violation if that
// does not end every move with an owner for each slot. It relies on no message sent earlier.
func (w *world) settle() string {
	for id := uint8(1); id <= w.opened; id++ {
		mv := &w.moves[id]
		source, target := &w.groups[mv.source], &w.groups[mv.target]
		if w.timeOut(source, id); mv.phase == given {
			w.take(target, id)
			w.finish(source, id)
		}
		w.drop(target, id)
	}
	for slot := range w.Slots {
		if w.owners(slot) == 0 {
			return Orphaned
		}
	}
	for i := range w.groups {
		if w.groups[i].busy() {
			return Stuck
		}
	}
	return ""
}

func (s *state) owners(slot int) (n int) {
	for i := range s.groups {
		if s.groups[i].slots[slot].owned {
			n++
		}
	}
	return n
}
