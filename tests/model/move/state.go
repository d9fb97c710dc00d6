package move

import (
	"fmt"
	"strings"
)

const (
	numGroups = 3
	maxSlots  = 2
	maxMoves  = 4
	maxWrites = 3
)

// Each slot has one key. A write deletes it or sets a value that it has never had.
const absent, initial = 0, 1

type state struct {
	groups [numGroups]group
	moves  [1 + maxMoves]move // indexed by ID; 0 means no move
	opened uint8              // the highest ID in use
	writes uint8
	acked  [maxSlots]history
}

// history is what clients have seen of a slot.
type history struct{ value, writes, fence uint8 }

// group is the committed state of a Raft group.
type group struct {
	slots [maxSlots]replica
	fence uint8 // the last fencing token issued
	// A group takes part in one move at a time, so at most one of these IDs is set.
	outgoing, incoming uint8
	copied             uint8 // COPY steps applied for the incoming move
	sealed             bool
	dirty              bool // the outgoing slot has unsent changes; only the leader knows
}

func (g *group) busy() bool { return g.outgoing != 0 || g.incoming != 0 }

// endIncoming forgets the incoming move, but not its keys.
func (g *group) endIncoming() { g.incoming, g.copied, g.sealed = 0, 0, false }

// replica is what a group stores of a slot. Unless the slot is owned, its key is hidden.
type replica struct {
	owned   bool
	epoch   uint8
	value   uint8
	replies uint8 // writes whose retry would get the stored reply
}

// phase is the state of a move in the source's log.
type phase uint8

const (
	open phase = iota
	frozen
	given
	done
	canceled
)

// move is an attempt to move a slot, with every message sent about it. A message stays deliverable
// forever, so it may arrive late, often, or never.
type move struct {
	slot, source, target uint8
	epoch                uint8 // the slot's epoch after GIVE
	phase                phase

	copies            [1 + maxWrites]uint8 // the value in each COPY step
	sent              uint8                // the number of COPY steps
	sealSent          bool
	replies, fence    uint8 // sent with SEAL
	sealAck, takenAck bool
}

func (mv *move) committed() bool { return mv.phase == given || mv.phase == done }

// format shows a slot like "0*=2@1": its number, a star if it is owned, the value and the epoch.
func (m *Model) format(st step, s *state) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-40s", fmt.Sprintf(st.name, 'A'+st.group, st.object))
	for i, g := range s.groups {
		fmt.Fprintf(&b, "  %c", 'A'+i)
		for slot, r := range g.slots[:m.Slots] {
			mark := ' '
			if r.owned {
				mark = '*'
			}
			fmt.Fprintf(&b, " %d%c=%d@%d", slot, mark, r.value, r.epoch)
		}
	}
	return b.String()
}
