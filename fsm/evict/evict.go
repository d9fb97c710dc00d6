// Package evict defines how a leader evicts keys. It inspects the Candidates, and appends to a log entry a
// system proposal that lists the victims, best first. The package has no eviction policy, and the choice of
// victims is not replicated.
package evict

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Victim is a key that the leader chose for eviction, with its version at that time.
type Victim struct {
	DB      int
	Key     []byte
	Version uint64
}

// A victim is encoded as its key and one or two varints: version*base + database%base, and database/base unless
// that is 0.
const base = keyspace.BaseDatabases

// Proposal returns a proposal that removes the victims. A key whose version has changed by the time
// the proposal is applied is not removed.
func Proposal(victims []Victim) entry.Proposal {
	args := make([][]byte, 1, 1+2*len(victims))
	args[0] = []byte(system.CmdEvict)
	for i := range victims {
		v := &victims[i]
		stamp := binary.AppendUvarint(nil, v.Version*base+uint64(v.DB%base))
		if v.DB >= base {
			stamp = binary.AppendUvarint(stamp, uint64(v.DB/base))
		}
		args = append(args, v.Key, stamp)
	}
	return entry.Proposal{System: true, Commands: []entry.Command{{Args: args}}}
}

// IsProposal reports whether p was created by Proposal.
func IsProposal(p *entry.Proposal) bool {
	return p.System && len(p.Commands) == 1 && len(p.Commands[0].Args) > 0 && string(p.Commands[0].Args[0]) == system.CmdEvict
}

// Victims is the inverse of Proposal. p must satisfy IsProposal. The returned keys alias p.
func Victims(p *entry.Proposal) (victims []Victim) {
	for q := Queue(p.Commands[0].Args[1:]); !q.Empty(); {
		victims = append(victims, q.Pop())
	}
	return victims
}

// Queue holds encoded victims: the arguments of the proposal's command, without its name.
type Queue [][]byte

// QueueOf returns the victims of a batch, which its last proposal lists.
func QueueOf(b *entry.Batch) Queue {
	if ps := b.Proposals; len(ps) > 0 && IsProposal(&ps[len(ps)-1]) {
		return ps[len(ps)-1].Commands[0].Args[1:]
	}
	return nil
}

// Empty reports whether no victim is left.
func (q Queue) Empty() bool { return len(q) < 2 }

// Pop removes the best victim from a queue that is not empty.
func (q *Queue) Pop() Victim {
	key, fields := (*q)[0], (*q)[1]
	*q = (*q)[2:]
	stamp, n := binary.Uvarint(fields)
	high, _ := binary.Uvarint(fields[max(n, 0):])
	return Victim{DB: int((high*base + stamp%base) % keyspace.MaxDatabases), Key: key, Version: stamp / base}
}

// Allowed reports whether key may be evicted, which requires that its slot accepts writes.
func Allowed(s *shard.State, key []byte) bool {
	return s == nil || s.Access(resp.Slot(key)) == shard.Served
}
