package offline

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// OtherGroups names the Risk that groups were added after the end of the log. The first ADD needs every member to
// have applied cross-slot refuse, so a member without that setting knows that there are none.
const OtherGroups = "other-groups"

// shardScan is what a logScan learns from the sharding steps.
type shardScan struct {
	// joined is the index of the entry that made this cluster one of several groups, before any edits, or 0
	// if the log has no such entry.
	joined  uint64
	omitted []uint64 // entries with steps that the plan omits, other than hints
	// accepted holds the IDs of the incoming moves that got past Expect, and takes the steps that completed them.
	// Both are empty unless the plan skips commands.
	accepted map[uint64]bool
	takes    []take
}

// take is the logged arrival of slots.
type take struct {
	index uint64
	move  shard.Move
}

// failedIn reports whether a replay that ended in s has refused the move.
func (t *take) failedIn(s *shard.State) bool {
	if s.In != nil && s.In.ID == t.move.ID {
		return false
	}
	for span := range s.Owners.Within(t.move.Slots) {
		if span.Epoch < t.move.Epoch {
			return true
		}
	}
	return false
}

func (s *shardScan) add(p *Plan, index uint64, b *entry.Batch) {
	n := 0
	for i := range b.Proposals {
		for _, cmd := range b.Proposals[i].Commands {
			if n++; !b.Proposals[i].System {
				continue
			}
			st, err := shard.ParseStep(cmd.Args)
			switch {
			case err != nil || st.Op == shard.Learn:
				continue
			case st.Op == shard.Configure && len(st.Map.Groups) == 1:
				s.joined = 0
			case s.joined == 0 && (st.Op == shard.Configure || st.Op == shard.Await):
				s.joined = index
			}
			if !p.keeps(index) || p.skipsCommand(index, n) {
				s.omitted = append(s.omitted, index)
			} else if len(p.Skip) > 0 {
				s.addIncoming(index, st)
			}
		}
	}
}

func (s *shardScan) addIncoming(index uint64, st *shard.Step) {
	switch st.Op {
	case shard.Take:
		s.takes = append(s.takes, take{index, st.Move})
	case shard.Copy, shard.Seal, shard.Abort:
		s.accepted[st.Move.ID] = true
	}
}

// admitMoves edits the Expect steps in b that had succeeded, so that they no longer require the source's revisions
// of the directory and the common state. A skipped command may leave those revisions behind, and the group would then
// lose the slots' keys and all later writes to them.
func (s *shardScan) admitMoves(b *entry.Batch) {
	for _, p := range b.Proposals {
		for i := 0; i < len(p.Commands) && p.System; i++ {
			if st, err := shard.ParseStep(p.Commands[i].Args); err == nil && st.Op == shard.Expect && s.accepted[st.Move.ID] {
				st.Move.Revision, st.Move.Common = 0, 0
				p.Commands[i].Args = st.Command().Args
			}
		}
	}
}

// checkShards sets r.Group from the replayed state. A recovered group asks the others which slots it owns,
// so any step may be omitted, as long as the group still knows that there are others.
func (r *Recovery) checkShards(s *shardScan) error {
	state := r.machine.Shards()
	if !state.Sharded() {
		if s.joined != 0 && len(s.omitted) > 0 {
			return fmt.Errorf("entry %d made this cluster one of several groups; without it, this node would also serve the other groups' slots; "+
				"keep that entry, or restore a backup; nothing was changed", s.joined)
		}
		r.notef("This node will serve all slots. If its directory is an old copy, continue only if no groups were added since.")
		if system.ConfinesToSlot(r.machine.Setting(system.CrossSlot)) {
			r.Risks = append(r.Risks, Risk{OtherGroups, "This node knows of no other groups, but cross-slot is refuse. If groups were added after its last entry, " +
				"it would serve their slots too: stop them first, or recover from a newer node."})
		}
		return nil
	}
	if r.IsBesideCluster() {
		r.notef("This is group %[1]s of a sharded cluster. The recovered node will be a separate cluster with only this group's keys, and cannot become group %[1]s again. "+
			"To continue the group from this node instead, first stop the group's other nodes.", state.Self)
		return nil
	}
	if state.Status != shard.Retired {
		r.Group = state.Self
	}
	r.notef("This is group %s of a sharded cluster. The other groups are not rolled back: slots that left in lost entries stay with their new owners, "+
		"and slots that arrived in lost entries return as their sources have kept them, or else lose their keys. The node logs both when the group is added again.", state.Self)
	if len(s.omitted) > 0 {
		r.notef("WARNING: SHARD steps are omitted, so slots that arrived from then on may have missing or outdated keys. Affected entries: %s.", listIndexes(s.omitted))
	}
	var failed []uint64
	for _, t := range s.takes {
		if t.failedIn(state) {
			failed = append(failed, t.index)
		}
	}
	if len(failed) > 0 {
		r.notef("WARNING: some slots cannot arrive without the skipped commands, so they may have missing or outdated keys. "+
			"Entries in which they arrived: %s.", listIndexes(failed))
	}
	return nil
}

// checkSoleVoter returns an error if the node needs no recovery, because it is the only voter. A node of a
// sharded cluster may still need it: its directory may be an old copy from before some moves.
func (r *Recovery) checkSoleVoter() error {
	me, s := r.Report.NodeID, r.machine.Shards()
	isGroup := s.Sharded() && (s.Status == shard.Active || s.Status == shard.Waiting)
	if isGroup || r.plan.Edits() || r.hasColdDamage() || r.Report.id.Successor != nil || !slices.Equal(r.Report.Configuration.Voters, []string{me}) {
		return nil
	}
	var warning string
	if i := slices.IndexFunc(r.Risks, func(risk Risk) bool { return risk.Name == OtherGroups }); i >= 0 {
		warning = ". " + r.Risks[i].Text
	}
	return fmt.Errorf("%s is the only voter of its cluster, so there is nothing to recover from; start it normally; nothing was changed%s", me, warning)
}
