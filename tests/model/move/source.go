package move

// This file has the actions of a move's source.

func (w *world) open(slot, source, target uint8) {
	g := &w.groups[source]
	r := &g.slots[slot]
	if int(w.opened) == w.Moves || source == target || !r.owned || g.busy() {
		return
	}
	w.opened++
	w.moves[w.opened] = move{slot: slot, source: source, target: target, epoch: r.epoch + 1}
	g.outgoing, g.dirty = w.opened, r.value != absent // a snapshot does not mention absent keys
}

func (w *world) sendCopy(g *group, id uint8) {
	if mv := &w.moves[id]; g.outgoing == id && g.dirty && !mv.sealSent {
		mv.copies[mv.sent] = g.slots[mv.slot].value
		mv.sent, g.dirty = mv.sent+1, false
	}
}

func (w *world) freeze(_ *group, id uint8) {
	if mv := &w.moves[id]; mv.phase == open {
		mv.phase = frozen
	}
}

func (w *world) sendSeal(g *group, id uint8) {
	if mv := &w.moves[id]; mv.phase == frozen && !g.dirty && !mv.sealSent {
		mv.sealSent, mv.replies, mv.fence = true, g.slots[mv.slot].replies, g.fence
	}
}

// give commits the move.
func (w *world) give(g *group, id uint8) {
	mv := &w.moves[id]
	inTime := mv.phase == frozen || mv.phase == canceled && !g.busy() && !w.has(GiveNeedsFreeze)
	if r := &g.slots[mv.slot]; inTime && (mv.sealAck || !w.has(GiveNeedsSeal)) {
		mv.phase, g.outgoing, r.owned, r.epoch = given, id, false, mv.epoch
	}
}

func (w *world) finish(g *group, id uint8) {
	if mv := &w.moves[id]; mv.phase == given && (mv.takenAck || !w.has(DoneNeedsTake)) {
		mv.phase, g.outgoing = done, 0
	}
}

func (w *world) timeOut(g *group, id uint8) {
	if w.has(SourceTimesOut) {
		w.cancel(g, id)
	}
}

func (w *world) newSourceTerm(g *group, id uint8) {
	if g.outgoing != id {
		return
	}
	if g.dirty = false; w.has(NewTermCancels) {
		w.cancel(g, id)
	}
}

func (w *world) cancel(g *group, id uint8) {
	if mv := &w.moves[id]; mv.phase == open || mv.phase == frozen {
		mv.phase, g.outgoing, g.dirty = canceled, 0, false
	}
}
