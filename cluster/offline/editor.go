package offline

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
)

// editor applies the entries of a log without the commands that a plan skips, and in such a way that
// all other commands have the outcome that their clients were told.
type editor struct {
	plan  *Plan
	first uint64 // the first entry that the plan changes
	// dependent reports that commands from first on may have been acknowledged. known has their
	// outcomes, or is nil if they could not be learned.
	dependent bool
	known     *outcomes

	chunks     assembler
	unverified []uint64 // the entry of each transaction whose WATCH was ignored without a known outcome
	failing    []uint64 // entries in which more commands fail than originally
}

// skippedCommand takes the place of a skipped command. It fails as an unknown command, and the later
// commands of its entry keep their random seeds, which depend on their positions.
var skippedCommand = [][]byte{[]byte("SKIPPED")}

// collectChunks reads an entry up to the base snapshot, where a large proposal may have begun.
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

// edit changes an entry before it is applied.
func (e *editor) edit(m *fsm.Machine, at fsm.Position, b *entry.Batch) {
	if e.plan.skipsIn(at.Index) {
		e.skipCommands(at.Index, b)
	}
	if e.dependent {
		for i := range b.Proposals {
			b.Proposals[i].Whole = e.chunks.add(at.Term, b.Now, &b.Proposals[i])
		}
	}
	if e.dependent && at.Index >= e.first {
		e.ignoreWatches(at.Index, b)
		e.forceOutcome(m, at.Index, b)
	}
}

// apply applies an edited entry, and checks whether more of its commands fail than originally.
func (e *editor) apply(m *fsm.Machine, at fsm.Position, b *entry.Batch) {
	if e.known == nil || at.Index < e.first || e.plan.skipsIn(at.Index) {
		m.Apply(at, b, nil)
	} else if observe(m, at, b).failed > e.known.entries[at.Index].failed {
		e.failing = append(e.failing, at.Index)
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

// ignoreWatches makes every transaction run, because the logged versions no longer match.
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

// forceOutcome removes the commands that did not run originally, lifts the budget from the others, and
// replaces the eviction candidates by the keys that were evicted.
func (e *editor) forceOutcome(m *fsm.Machine, index uint64, b *entry.Batch) {
	var out outcome
	if e.known != nil {
		out, b.Budget = e.known.entries[index], entry.Budget{}
	} else {
		b.Budget = entry.Budget{Steps: b.Budget.Steps} // most likely runs out where it did originally
	}
	for _, c := range out.starved {
		cmd := &b.Proposals[c.proposal].Commands[c.command]
		if cmd.Caller == nil {
			cmd.Caller = &entry.Caller{}
		}
		cmd.Caller.Full = true // the decoder gives each command its own Caller
	}
	for _, c := range slices.Backward(out.notRun) {
		p := &b.Proposals[c.proposal]
		p.Commands = slices.Delete(p.Commands, c.command, c.command+1)
	}
	b.Proposals = slices.DeleteFunc(b.Proposals, func(p entry.Proposal) bool { return len(p.Commands) == 0 || fsm.Evicts(&p) })
	// Evictions name the current versions, so a key that this entry writes stays.
	var victims []fsm.Victim
	m.Choose(func(keys *fsm.Choices) {
		for _, v := range out.evicted {
			if key, ok := keys.Find(v.DB, v.Key); ok {
				victims = append(victims, fsm.Victim{DB: v.DB, Key: v.Key, Version: key.Version})
			}
		}
	})
	if len(victims) > 0 {
		b.Proposals = append(b.Proposals, fsm.Evict(victims))
	}
}

// assembler rebuilds large proposals from their chunks, by the Machine's rules.
type assembler struct {
	shelf chunk.Shelf
	term  uint64
}

// add takes the next proposal of the log. It returns the large proposal that p completes, or nil.
func (a *assembler) add(term uint64, now int64, p *entry.Proposal) *entry.Proposal {
	part, is := chunk.Of(p)
	if !is {
		return nil
	}
	if term > a.term {
		a.term = term
		a.shelf.Clear()
	}
	a.shelf.Expire(now)
	data, _ := a.shelf.Put(part, now)
	if data == nil {
		return nil
	}
	whole, _ := chunk.Join(data) // nil if it is malformed, and then the Machine rejects it too
	return whole
}
