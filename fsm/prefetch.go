package fsm

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// prefetcher loads the keys of the next few commands into the CPU cache in one batch; see
// keyspace.Prefetch. It remembers the commands that it resolves, so that they are looked up only
// once.
type prefetcher struct {
	keys    keyspace.Prefetch
	slots   [keyspace.PrefetchSize]prefetchSlot // parallel to keys
	next    int                                 // first slot whose command has not run
	finder  finder
	members bool // pass member locations to the commands; allowed only under the write lock
}

type prefetchSlot struct {
	call *entry.Command
	cmd  *command // resolved at feature.Newest
}

// maxPrefetchKey is the length above which hashing a key costs more than prefetching it saves.
const maxPrefetchKey = 256

// keyIsFirstArg reports whether c declares its first argument as a key.
func keyIsFirstArg(c *spec.Command) bool {
	return len(c.Keys) > 0 && c.Keys[0].Index == 1 && !c.Keys[0].KeyCount
}

// useOf predicts what c does with its first key.
func useOf(c *spec.Command) (use keyspace.Use) {
	if c.Kind == spec.Write {
		use = keyspace.Writes
	}
	switch c.Group {
	case spec.Hash, spec.List, spec.SetGroup, spec.SortedSet, spec.Geo, spec.Stream:
		use |= keyspace.InCollection
	}
	switch c.Name {
	case "SET", "SETEX", "PSETEX", "GETEX", "GETDEL", "DEL", "UNLINK", "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "PERSIST":
		use |= keyspace.MovesDeadline
	case "ZADD":
		use |= keyspace.FindsScore | keyspace.SetsScore
	case "ZINCRBY":
		use |= keyspace.FindsScore | keyspace.AddsScore
	case "ZREM", "ZRANK", "ZREVRANK", "GEOADD":
		use |= keyspace.FindsScore
	}
	return use
}

// candidate resolves command j of p if its key can be prefetched, and returns nil otherwise.
func (h *prefetcher) candidate(p *entry.Proposal, j int) *command {
	args := p.Commands[j].Args
	if len(args) < 2 || len(args[1]) > maxPrefetchKey || p.System || !isDB(p.DBOf(j)) {
		return nil
	}
	c, err := h.finder.find(args, feature.Newest)
	if err != nil || !c.keyFirst {
		return nil
	}
	return c
}

// hint returns the slot of command j of p, or -1 if its key cannot be prefetched. If the command
// has no slot yet, hint prefetches its key along with the keys of the following commands, first
// from p and then from the later proposals.
func (h *prefetcher) hint(s *keyspace.Space, p *entry.Proposal, j int, later []entry.Proposal) int {
	for i := h.next; i < h.keys.Len(); i++ { // an aborted EXEC skips its slots
		if h.slots[i].call == &p.Commands[j] {
			h.next = i + 1
			return i
		}
	}
	if h.candidate(p, j) == nil {
		return -1
	}
	h.drop()
	h.add(s, p, j)
	for i := 0; i < len(later) && !h.keys.Full(); i++ {
		h.add(s, &later[i], 0)
	}
	if h.keys.Len() > 1 { // a single key gains nothing
		h.keys.Warm(s, h.members)
	}
	h.next = 1
	return 0
}

// add fills free slots with the commands of p, starting at index j.
func (h *prefetcher) add(s *keyspace.Space, p *entry.Proposal, j int) {
	for ; j < len(p.Commands) && !h.keys.Full(); j++ {
		if c := h.candidate(p, j); c != nil {
			h.slots[h.keys.Add(s, p.DBOf(j), p.Commands[j].Args, c.use)] = prefetchSlot{&p.Commands[j], c}
		}
	}
}

// find is like f.find, but reuses the command already resolved in the hinted slot if the given
// cluster version has it.
func (h *prefetcher) find(f *finder, hint int, args [][]byte, version uint64) (*command, error) {
	if hint >= 0 && h.slots[hint].cmd.From <= version {
		return h.slots[hint].cmd, nil
	}
	return f.find(args, version)
}

// drop empties all slots.
func (h *prefetcher) drop() {
	clear(h.slots[:h.keys.Len()])
	h.keys.Drop()
	h.next = 0
}
