package offline

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
)

// editor replays log entries without the commands that a plan skips, while preserving the outcome
// that clients saw for every other command.
type editor struct {
	plan  *Plan
	first uint64 // the first entry that the plan changes
	// dependent is set if commands at or after entry first may have been acknowledged to clients.
	// known holds their original outcomes, or is nil if those could not be determined.
	dependent bool
	known     *outcomes
	shards    *shardScan

	chunks       assembler
	unverified   []uint64 // entries whose WATCH transactions were run although their original outcome is unknown
	unsureChains []uint64 // entries whose chains may stop at a different command in the replay
	newlyFailing []uint64 // entries in which more commands fail than originally
}

// skippedCommand is a placeholder for a skipped command; it fails with an unknown-command error. It
// preserves the positions, and thus the random seeds, of the entry's later commands.
var skippedCommand = [][]byte{[]byte("SKIPPED")}

// collectChunks buffers chunks from entries covered by the base snapshot, where a large proposal
// may have started.
func (e *editor) collectChunks(l *raft.Log, base uint64) error {
	if l.Index > base || l.Type != raft.LogCommand {
		return nil
	}
	b, err := entry.Decode(l.Data)
	if err != nil {
		return err
	}
	for i := range b.Proposals {
		e.chunks.add(l.Term, b.Now, &b.Proposals[i])
	}
	return nil
}

// edit rewrites an entry before it is applied.
func (e *editor) edit(m *fsm.Machine, at fsm.Position, b *entry.Batch) {
	if e.plan.skipsIn(at.Index) {
		e.skipCommands(at.Index, b)
	}
	if at.Index >= e.first {
		e.shards.admitMoves(b)
	}
	if e.dependent {
		for i := range b.Proposals {
			b.Proposals[i].Whole = e.chunks.add(at.Term, b.Now, &b.Proposals[i])
		}
	}
	if e.dependent && at.Index >= e.first {
		e.ignoreWatches(at.Index, b)
		e.unlinkChains(at.Index, b)
		e.forceOutcome(m, at.Index, b)
	}
}

// apply applies an edited entry, and checks whether more of its commands fail than originally.
func (e *editor) apply(m *fsm.Machine, at fsm.Position, b *entry.Batch) {
	if e.known == nil || at.Index < e.first || e.plan.skipsIn(at.Index) {
		m.Apply(at, b, nil)
	} else if observe(m, at, b).failed > e.known.entries[at.Index].failed {
		e.newlyFailing = append(e.newlyFailing, at.Index)
	}
}

func (e *editor) skipCommands(index uint64, b *entry.Batch) {
	n := 0
	for i := range b.Proposals {
		for j := range b.Proposals[i].Commands {
			if n++; e.plan.skipsCommand(index, n) {
				b.Proposals[i].Commands[j] = entry.Command{Args: skippedCommand}
			}
		}
	}
}

// ignoreWatches removes all WATCH conditions from b, because the key versions in the log no longer
// match once a command has been skipped.
func (e *editor) ignoreWatches(index uint64, b *entry.Batch) {
	for i := range b.Proposals {
		p := &b.Proposals[i]
		if p.Whole != nil {
			p = p.Whole
		}
		if len(p.Watches) > 0 && e.known == nil {
			e.unverified = append(e.unverified, index)
		}
		p.Watches = nil
	}
}

// unlinkChains clears the chain IDs in b, so that no chain stops early in the replay. Stopping is not needed, because
// forceOutcome removes the commands that the chains did not reach originally. If the original outcome is unknown, the
// chains remain as the best guess.
func (e *editor) unlinkChains(index uint64, b *entry.Batch) {
	for i := range b.Proposals {
		if p := &b.Proposals[i]; e.known != nil {
			p.Chain = 0
		} else if p.Chain != 0 {
			e.unsureChains = append(e.unsureChains, index)
		}
	}
}

// forceOutcome edits b to reproduce its original outcome. It removes the commands that did not run
// originally, removes the resource budget for the rest, and replaces eviction candidates with the
// keys that were actually evicted.
func (e *editor) forceOutcome(m *fsm.Machine, index uint64, b *entry.Batch) {
	var out outcome
	if e.known != nil {
		out, b.Budget = e.known.entries[index], entry.Limits{}
	} else {
		b.Budget = entry.Limits{Steps: b.Budget.Steps} // keep the step limit, which most likely stops scripts at the same point
	}
	for _, c := range out.outOfMemory {
		c.caller(b).Full = true
	}
	for _, c := range out.rolledBack {
		c.caller(b).Abort = true
	}
	for _, c := range out.blocked {
		b.Proposals[c.proposal].Commands[c.command] = entry.Command{Args: skippedCommand}
	}
	for _, c := range slices.Backward(out.notRun) {
		p := &b.Proposals[c.proposal]
		p.Commands = slices.Delete(p.Commands, c.command, c.command+1)
	}
	b.Proposals = slices.DeleteFunc(b.Proposals, func(p entry.Proposal) bool { return len(p.Commands) == 0 || evict.IsProposal(&p) })
	// Evict each key at its current version, so that the key survives if this entry rewrites it.
	var victims []evict.Victim
	m.WithCandidates(func(keys *evict.Candidates) {
		for _, v := range out.evicted {
			if key, ok := keys.Find(v.DB, v.Key); ok {
				victims = append(victims, evict.Victim{DB: v.DB, Key: v.Key, Version: key.Version})
			}
		}
	})
	if len(victims) > 0 {
		b.Proposals = append(b.Proposals, evict.Proposal(victims))
	}
}

// assembler reassembles chunked proposals the same way as the state machine.
type assembler struct {
	buffer chunk.Buffer
	term   uint64
}

// add consumes the log's next proposal. It returns the reassembled proposal if p is its last chunk,
// and nil otherwise.
func (a *assembler) add(term uint64, now int64, p *entry.Proposal) *entry.Proposal {
	part, is := chunk.Of(p)
	if !is {
		return nil
	}
	if term > a.term {
		a.term = term
		a.buffer.Clear()
	}
	a.buffer.Expire(now)
	data, _ := a.buffer.Put(part, now)
	if data == nil {
		return nil
	}
	whole, _ := chunk.Join(data) // nil if malformed; the state machine rejects it too
	return whole
}
