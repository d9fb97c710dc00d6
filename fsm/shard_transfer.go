package fsm

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file holds what imports and exports need in a sharded cluster.

const (
	errImportDuringMove resp.Error = "TRYAGAIN slots are changing owners"
	errImportCodeAway   resp.Error = "ERR only the home group can import functions and scripts"
)

// yieldToImport aborts the group's move, or returns an error if the import has to wait. No move begins
// while an import is active, so the group's slots then stay as they are.
func (a shardApplier) yieldToImport() error {
	switch s := a.system.Shards(); {
	case !s.Sharded():
	case s.Status != shard.Active:
		return fmt.Errorf("group %s is %s, so it cannot import keys", s.Self, s.Status)
	case s.Committing():
		return errImportDuringMove
	default:
		a.abortMove()
	}
	return nil
}

// checkImportStep returns an error if any command of a valid step belongs to another group.
func checkImportStep(s *shard.State, step []byte, version uint64) error {
	if !s.Sharded() {
		return nil
	}
	var commands finder
	var keys []spec.KeyPos
	for r := importstep.NewReader(step); r.Next(importBatchSize); {
		for _, cmd := range r.Commands {
			c, err := commands.find(cmd.Args, version)
			if err != nil {
				continue // it fails when the step runs, and is counted
			}
			if !s.IsHome() && (c.Container == "FUNCTION" || c.Container == "SCRIPT") {
				return errImportCodeAway
			}
			keys, _ = spec.Keys(keys[:0], &c.Command.Command, cmd.Args)
			for _, key := range keys {
				if err := checkImportSlot(s, resp.Slot(cmd.Args[key.Pos])); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// checkImportClear returns an error unless the group serves all of r. The range of all slots stands for
// those that the group has.
func checkImportClear(s *shard.State, r shard.Range) (err error) {
	if !s.Sharded() || r == shard.All() {
		return nil
	}
	for slot := r.First; slot <= r.Last && err == nil; slot++ {
		err = checkImportSlot(s, slot)
	}
	return err
}

func checkImportSlot(s *shard.State, slot int) error {
	if s.Access(slot) != shard.Served {
		return fmt.Errorf("group %s does not own slot %d, so this step of the import was not applied", s.Self, slot)
	}
	return nil
}

// writeImportGroup writes three fields: the group's name, its slots, and the revision of its common state.
func writeImportGroup(w *resp.Writer, s *shard.State) {
	var ranges []string
	for _, r := range s.Held().Ranges() {
		ranges = append(ranges, r.String())
	}
	for _, text := range [...]string{"group", s.Self, "ranges", strings.Join(ranges, " "), "common"} {
		w.BulkString(text)
	}
	w.Int(int64(s.Common))
}

// addHandover records the GIVE or TAKE, if any, that led from one sharding state to the next.
func (c *changeWriter) addHandover(before, after *shard.State) {
	add := func(cause backlog.Cause, m *shard.Move, other string) {
		c.log.AddHandover(backlog.Handover{Cause: cause, Move: m.ID, First: m.Slots.First, Last: m.Slots.Last, Group: other})
	}
	switch {
	case c.log == nil || before.Committing() == after.Committing():
	case after.Out != nil:
		add(backlog.Gave, &after.Out.Move, after.Out.Target)
	case before.In != nil && after.Owners.At(before.In.Slots.First) == before.In.Result().Assignment:
		add(backlog.Took, &before.In.Move, before.In.Source)
	}
}
