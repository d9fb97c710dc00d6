package move

// This file has the actions of a move's target.

func (w *world) expect(g *group, id uint8) {
	mv := &w.moves[id]
	switch r := &g.slots[mv.slot]; {
	case g.busy(), r.owned:
	case mv.epoch <= r.epoch && w.has(ExpectChecksEpoch):
	case r.value != absent && w.has(ExpectNeedsPurge):
	default:
		g.incoming = id
	}
}

// accepts reports whether g applies an entry that was sent for the given move.
func (w *world) accepts(g *group, id uint8) bool {
	return g.incoming == id || g.incoming != 0 && !w.has(EntriesNameMove)
}

// copy applies COPY step n.
func (w *world) copy(g *group, id, n uint8) {
	mv := &w.moves[id]
	if w.accepts(g, id) && !g.sealed && (n == g.copied || !w.has(CopiesInOrder)) {
		g.slots[mv.slot].value, g.copied = mv.copies[n], max(g.copied, n+1)
	}
}

func (w *world) seal(g *group, id uint8) {
	if mv := &w.moves[id]; w.accepts(g, id) && mv.sealSent && (g.copied == mv.sent || !w.has(SealNeedsAllCopies)) {
		g.sealed, mv.sealAck = true, true
	}
}

func (w *world) take(g *group, id uint8) {
	mv := &w.moves[id]
	if !w.accepts(g, id) || !g.sealed || !mv.committed() && w.has(TakeNeedsGive) {
		return
	}
	r := &g.slots[mv.slot]
	r.owned, r.epoch, mv.takenAck = true, mv.epoch, true
	if w.has(RepliesMove) {
		r.replies = mv.replies
	}
	if w.has(FenceRises) {
		g.fence = max(g.fence, mv.fence)
	}
	g.endIncoming()
}

// drop ends a move that the source, when polled, does not know. Without a read barrier, the answer
// may come from a former leader that never saw OPEN.
func (w *world) drop(g *group, id uint8) {
	mv := &w.moves[id]
	unknown := mv.phase == canceled || mv.phase == done || !w.has(VerdictNeedsQuorum)
	if g.incoming == id && unknown && (g.sealed || w.has(TargetPollsEarly)) {
		g.endIncoming()
	}
}

func (w *world) newTargetTerm(g *group, id uint8) {
	if g.incoming == id && (!g.sealed || !w.has(SealedCopyStays)) {
		g.endIncoming()
	}
}
