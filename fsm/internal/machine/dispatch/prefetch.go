package dispatch

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Prefetcher loads the keys of the next few commands into the CPU cache in one batch, because each
// lookup takes several cache misses; see keyspace.Prefetch. A wrong guess only costs time. It
// remembers the commands that it resolves, so that they are looked up only once. Call Use first.
type Prefetcher struct {
	Keys keyspace.Prefetch
	// Members passes the locations of members to the commands. It needs the exclusive lock.
	Members bool

	slots  [keyspace.PrefetchSize]prefetchSlot // parallel to Keys
	next   int                                 // first slot whose command has not run
	finder Finder
}

type prefetchSlot struct {
	call *entry.Command
	cmd  *Command // resolved at feature.Newest
}

// maxPrefetchKey is the length above which hashing a key costs more than prefetching it saves.
const maxPrefetchKey = 256

// Use selects the table of commands.
func (h *Prefetcher) Use(t *Table) { h.finder.Use(t) }

// Hint returns the slot of command j of p, or -1 if its key cannot be prefetched. If the command
// has no slot yet, Hint prefetches its key along with the keys of the following commands, first
// from p and then from the later proposals.
func (h *Prefetcher) Hint(s *keyspace.Space, p *entry.Proposal, j int, later []entry.Proposal) int {
	for i := h.next; i < h.Keys.Len(); i++ { // an aborted EXEC skips its slots
		if h.slots[i].call == &p.Commands[j] {
			h.next = i + 1
			return i
		}
	}
	if h.candidate(p, j) == nil {
		return -1
	}
	h.Drop()
	h.add(s, p, j)
	for i := 0; i < len(later) && !h.Keys.Full(); i++ {
		h.add(s, &later[i], 0)
	}
	if h.Keys.Len() > 1 { // a single key gains nothing
		h.Keys.Warm(s, h.Members)
	}
	h.next = 1
	return 0
}

// Find is like f.Find, but reuses the command already resolved in the hinted slot if the given
// cluster version has it.
func (h *Prefetcher) Find(f *Finder, hint int, args [][]byte, version uint64) (*Command, error) {
	if hint >= 0 && h.slots[hint].cmd.From <= version {
		return h.slots[hint].cmd, nil
	}
	return f.Find(args, version)
}

// Drop empties all slots.
func (h *Prefetcher) Drop() {
	clear(h.slots[:h.Keys.Len()])
	h.Keys.Drop()
	h.next = 0
}

// candidate resolves command j of p if its key can be prefetched, and returns nil otherwise.
func (h *Prefetcher) candidate(p *entry.Proposal, j int) *Command {
	args := p.Commands[j].Args
	if len(args) < 2 || len(args[1]) > maxPrefetchKey || p.System || !keyspace.IsDBNumber(p.DBOf(j)) {
		return nil
	}
	c, err := h.finder.Find(args, feature.Newest)
	if err != nil || !c.keyFirst {
		return nil
	}
	return c
}

// add fills free slots with the commands of p, starting at index j.
func (h *Prefetcher) add(s *keyspace.Space, p *entry.Proposal, j int) {
	for ; j < len(p.Commands) && !h.Keys.Full(); j++ {
		if c := h.candidate(p, j); c != nil {
			h.slots[h.Keys.Add(s, p.DBOf(j), p.Commands[j].Args, c.Use)] = prefetchSlot{&p.Commands[j], c}
		}
	}
}
