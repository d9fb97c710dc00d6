package cluster

import "github.com/raftkv/raftkv/fsm/entry"

// Evictor chooses keys to remove where the keyspace is larger than its limit.
type Evictor interface {
	// Used notes that a client of another node has used a key.
	Used(db int, key []byte)
	// Overfull says whether there are keys to remove. It is cheap.
	Overfull() bool
	// Choose returns the proposal that removes enough keys, for an entry of that many
	// commands. It is only called by the leader, when it has applied the entry before.
	Choose(commands int) (p entry.Proposal, ok bool)
}

// EvictBy sets who chooses. Call it before Start.
func (n *Node) EvictBy(e Evictor) { n.proposer.evictor = e }

// makeRoom adds what is to be evicted to an entry. It comes last: if a client of this entry
// writes a key that was chosen, the key stays.
func (p *proposer) makeRoom(f *flight, ps []entry.Proposal) []entry.Proposal {
	if p.evictor == nil {
		return ps
	}
	commands := 0
	for i := range ps {
		commands += len(ps[i].Commands)
	}
	evictions, ok := p.evictor.Choose(commands)
	if !ok {
		return ps
	}
	f.writers = append(f.writers, p.writer(2)) // nobody reads it
	return append(ps, evictions)
}

// overfull says whether keys must be evicted although no client writes.
func (p *proposer) overfull() bool { return p.evictor != nil && p.evictor.Overfull() }
