package move

// step is an action that a group has taken on a slot or a move.
type step struct {
	name          string // a format for the other two fields
	group, object uint8
}

// An action changes the state if it is enabled. object is a slot or the ID of a move.
type action struct {
	name string
	run  func(w *world, g *group, object uint8)
}

// world is a state under a model's rules.
type world struct {
	*Model
	state
}

var (
	slotActions = []action{
		{"%c sets slot %d", func(w *world, g *group, slot uint8) { w.write(g, slot, initial+1+w.writes) }},
		{"%c deletes in slot %d", func(w *world, g *group, slot uint8) { w.write(g, slot, absent) }},
		{"%c purges slot %d", (*world).purge},
		{"%c gets the oldest hint on slot %d", func(w *world, g *group, slot uint8) { w.noteEpoch(&g.slots[slot], 0) }},
	}
	sourceActions = []action{
		{"%c sends changes for move %d", (*world).sendCopy},
		{"%c FREEZE %d", (*world).freeze},
		{"%c requests SEAL %d", (*world).sendSeal},
		{"%c GIVE %d", (*world).give},
		{"%c DONE %d", (*world).finish},
		{"%c times out in move %d", (*world).timeOut},
		{"%c has a new term in move %d", (*world).newSourceTerm},
	}
	targetActions = []action{
		{"%c EXPECT %d", (*world).expect},
		{"%c SEAL %d", (*world).seal},
		{"%c TAKE %d", (*world).take},
		{"%c drops move %d", (*world).drop},
		{"%c has a new term in move %d", (*world).newTargetTerm},
	}
)

// next visits the successors of s.
func (m *Model) next(s *state, visit func(step, state, string)) {
	w := &world{m, *s}
	try := func(g, object uint8, actions ...action) {
		for _, a := range actions {
			if a.run(w, &w.groups[g], object); w.state != *s {
				visit(step{a.name, g, object}, w.state, "")
				w.state = *s
			}
		}
	}
	for g := range uint8(numGroups) {
		for slot := range uint8(m.Slots) {
			try(g, slot, slotActions...)
			for target := range uint8(numGroups) {
				try(g, slot, action{"%c OPEN for slot %d", func(w *world, _ *group, _ uint8) { w.open(slot, g, target) }})
			}
		}
	}
	for id := uint8(1); id <= s.opened; id++ {
		mv := &s.moves[id]
		try(mv.source, id, sourceActions...)
		try(mv.target, id, targetActions...)
		for n := range mv.sent {
			try(mv.target, id, action{"%c COPY %d", func(w *world, g *group, id uint8) { w.copy(g, id, n) }})
		}
		for g := range uint8(numGroups) {
			try(g, id, action{"%c gets a hint from move %d", (*world).hint})
		}
	}
}

func (w *world) write(g *group, slot, value uint8) {
	r, mv := &g.slots[slot], &w.moves[g.outgoing]
	moving := g.outgoing != 0 && mv.slot == slot
	if int(w.writes) == w.Writes || !r.owned || moving && mv.phase == frozen && w.has(FreezeStopsWrites) {
		return
	}
	w.writes++
	g.fence++
	r.value, r.replies, g.dirty = value, r.replies+1, g.dirty || moving
	w.acked[slot] = history{value, w.acked[slot].writes + 1, g.fence}
}

// purge removes the hidden key that an earlier move left behind.
func (w *world) purge(g *group, slot uint8) {
	if r := &g.slots[slot]; !r.owned && (g.incoming == 0 || w.moves[g.incoming].slot != slot) {
		r.value, r.replies = absent, 0
	}
}

// hint delivers the owner and epoch that a move has set.
func (w *world) hint(g *group, id uint8) {
	mv := &w.moves[id]
	if !mv.committed() {
		return
	}
	r := &g.slots[mv.slot]
	if !w.has(HintsAreOnlyHints) && g == &w.groups[mv.target] && mv.epoch > r.epoch {
		r.owned = true
	}
	w.noteEpoch(r, mv.epoch)
}

func (w *world) noteEpoch(r *replica, epoch uint8) {
	if !r.owned && (epoch > r.epoch || !w.has(HigherEpochWins)) {
		r.epoch = epoch
	}
}
