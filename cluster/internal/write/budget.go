package write

import (
	"cmp"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
)

// defaultEntrySteps is the work budget of a log entry, equivalent to about 100 ms. Once it is used
// up, no further command in the entry is started. Each entry records its own budget, so changing
// this value needs no new cluster version.
const defaultEntrySteps = 10_000_000

const (
	// copiedPage is what a command is assumed to make an open snapshot retain.
	copiedPage = 4 << 10
	// maxWriteDelay bounds the delay of one entry, which also holds up all entries behind it.
	maxWriteDelay = 250 * time.Millisecond
)

// Evictor enforces maxmemory and the members' memory limits on the leader.
type Evictor interface {
	// Used records a key access by a client of another node.
	Used(db int, key []byte)
	// Overfull reports whether there are keys to evict. It is cheap.
	Overfull() bool
	// Headroom returns the bytes that can be added before writes are rejected.
	Headroom() int64
	// Room is like Headroom, but ignores maxmemory.
	Room() int64
	// Spills reports whether Headroom counts on values going cold.
	Spills() bool
	// Policy returns maxmemory-policy.
	Policy() string
	// WriteRate returns the bytes per second to which a member needs writes limited, or 0. It is cheap.
	WriteRate() int64
	// Plan returns the memory budget and the keys to evict for an entry with these proposals.
	// Only the leader calls it, and not again until an entry with victims is applied.
	Plan(ps []entry.Proposal) (entry.Limits, []evict.Victim)
}

// setBudget sets an entry's budget and appends the keys to evict as its last proposal.
func (p *Proposer) setBudget(f *Inflight) {
	b := &f.batch
	if p.Evictor != nil {
		var victims []evict.Victim
		if b.Budget, victims = p.Evictor.Plan(b.Proposals); len(victims) > 0 {
			b.Proposals = append(b.Proposals, evict.Proposal(victims))
			f.Writers = append(f.Writers, p.writer(2)) // its reply is discarded
			p.window.exclusive = true                  // the next victims must be chosen once these are gone
		}
	}
	if p.Machine.Version() >= feature.Budgets {
		b.Budget.Steps = cmp.Or(p.EntrySteps, defaultEntrySteps)
	}
	b.Budget.Overlaps = p.window.open > 0
}

// paceWrites delays an entry while a member needs slower writes. It must run before the entry is
// stamped with the time.
func (p *Proposer) paceWrites(ps []entry.Proposal) {
	if p.Evictor == nil {
		return
	}
	if rate := p.Evictor.WriteRate(); rate > 0 {
		sleep.For(p.Tasks.Ctx, writeDelay(ps, rate))
	}
}

// writeDelay returns how long an entry must wait to stay within rate bytes per second.
func writeDelay(ps []entry.Proposal, rate int64) time.Duration {
	bytes := 0
	for i := range ps {
		bytes += max(ps[i].Size(), len(ps[i].Commands)*copiedPage)
	}
	return min(time.Duration(bytes)*time.Second/time.Duration(rate), maxWriteDelay)
}

// needsEviction reports whether keys must be evicted even without client writes.
func (p *Proposer) needsEviction() bool { return p.Evictor != nil && p.Evictor.Overfull() }
