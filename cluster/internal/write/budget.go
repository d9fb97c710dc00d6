package write

import (
	"cmp"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// defaultEntrySteps is the work budget of a log entry, equivalent to about 100 ms. Once it is used
// up, no further command in the entry is started. Each entry records its own budget, so changing
// this value needs no new cluster version.
const defaultEntrySteps = 10_000_000

// Evictor enforces maxmemory on the leader.
type Evictor interface {
	// Used records a key access by a client of another node.
	Used(db int, key []byte)
	// Overfull reports whether there are keys to evict. It is cheap.
	Overfull() bool
	// Plan returns the memory budget and the keys to evict for an entry with these proposals.
	// Only the leader calls it, after it has applied the previous entry.
	Plan(ps []entry.Proposal) (entry.Budget, []fsm.Victim)
}

// setBudget sets an entry's budget and appends the keys to evict as its last proposal.
func (p *Proposer) setBudget(f *Inflight) {
	b := &f.batch
	if p.Evictor != nil {
		var victims []fsm.Victim
		if b.Budget, victims = p.Evictor.Plan(b.Proposals); len(victims) > 0 {
			b.Proposals = append(b.Proposals, fsm.Evict(victims))
			f.Writers = append(f.Writers, p.writer(2)) // its reply is discarded
		}
	}
	if p.Machine.Version() >= feature.Budgets {
		b.Budget.Steps = cmp.Or(p.EntrySteps, defaultEntrySteps)
	}
}

// needsEviction reports whether keys must be evicted even without client writes.
func (p *Proposer) needsEviction() bool { return p.Evictor != nil && p.Evictor.Overfull() }
