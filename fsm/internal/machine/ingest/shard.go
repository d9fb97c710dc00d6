package ingest

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Errors of a sharded cluster.
const (
	errDuringMove resp.Error = "TRYAGAIN slots are changing owners"
	errNotHome    resp.Error = "ERR only the home group can import functions and scripts"
)

// abortMove returns s without the group's slot move, or an error if the import has to wait for the move. No
// move begins while an import is active, so the group then keeps its slots.
func abortMove(s *system.State) (*system.State, error) {
	switch shards := s.Shards(); {
	case !shards.Sharded():
	case shards.Status != shard.Active:
		return s, fmt.Errorf("group %s is %s, so it cannot import keys", shards.Self, shards.Status)
	case shards.Committing():
		return s, errDuringMove
	default:
		if after := shards.AbortMove(); after != shards {
			return s.WithShards(after), nil
		}
	}
	return s, nil
}

// checkCommands returns an error if any command of a valid step belongs to another group.
func checkCommands(s *system.State, table *dispatch.Table, step []byte) error {
	shards := s.Shards()
	if !shards.Sharded() {
		return nil
	}
	var finder dispatch.Finder
	finder.Use(table)
	var keys []spec.KeyPos
	for r := importstep.NewReader(step); r.Next(BatchSize); {
		for _, cmd := range r.Commands {
			c, err := finder.Find(cmd.Args, s.Effective())
			if err != nil {
				continue // the command fails when the step runs, and is counted then
			}
			if !shards.IsHome() && (c.Container == "FUNCTION" || c.Container == "SCRIPT" || c.DefinesIndex()) {
				return errNotHome
			}
			keys, _ = spec.Keys(keys[:0], c.Spec(), cmd.Args)
			for _, key := range keys {
				if err := checkSlot(shards, resp.Slot(cmd.Args[key.Pos])); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// checkRange returns an error unless the group serves all of r. The range of all slots always passes,
// because it means the group's own slots.
func checkRange(s *shard.State, r shard.Range) (err error) {
	if !s.Sharded() || r == shard.All() {
		return nil
	}
	for slot := r.First; slot <= r.Last && err == nil; slot++ {
		err = checkSlot(s, slot)
	}
	return err
}

func checkSlot(s *shard.State, slot int) error {
	if s.Access(slot) != shard.Served {
		return fmt.Errorf("group %s does not own slot %d, so this step of the import was not applied", s.Self, slot)
	}
	return nil
}

// writeGroup writes three fields: the group's name, its slots, and the revision of its common state.
func writeGroup(w *resp.Writer, s *shard.State) {
	var ranges []string
	for _, r := range s.Held().Ranges() {
		ranges = append(ranges, r.String())
	}
	for _, text := range [...]string{"group", s.Self, "ranges", strings.Join(ranges, " "), "common"} {
		w.BulkString(text)
	}
	w.Int(int64(s.Common))
}
