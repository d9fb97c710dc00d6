package blocking

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/resp/spec"
)

// WaitFor returns what a command waits for at the given cluster version and wall-clock time. waits is false
// if the arguments are invalid or the command does not block.
func WaitFor(table *dispatch.Table, args [][]byte, version uint64, wall int64) (w command.Wait, waits bool) {
	c, err := table.Find(args, version)
	if err != nil || c.Waits == nil || version < feature.Blocking {
		return w, false
	}
	w, waits = c.Waits(args, command.LongestTimeout(version, wall))
	return w, waits && version >= w.From
}

// Fill identifies a key to which a command may add data, possibly unblocking clients.
type Fill struct {
	DB  int
	Key []byte
	// Max is the maximum number of clients that the command can unblock.
	Max int
}

// Fills calls fn for each key to which p may add data, judging by the arguments alone.
func Fills(table *dispatch.Table, p *entry.Proposal, fn func(Fill)) {
	var f dispatch.Finder
	f.Use(table)
	var keys []spec.KeyPos
	for i := range p.Commands {
		cmd := &p.Commands[i]
		if cmd.Read || p.System {
			continue
		}
		c, args, err := f.Resolve(cmd.Args, feature.Newest)
		if err != nil || c.Unblocks == nil {
			continue
		}
		keys, _ = spec.Keys(keys[:0], c.Spec(), args)
		for _, k := range keys {
			if k.Flags&spec.OW != 0 || k.Flags&(spec.Insert|spec.Update) != 0 && c.Flags&spec.DenyOOM != 0 {
				fn(Fill{p.DBOf(i), args[k.Pos], c.Unblocks(&c.Command, args)})
			}
		}
	}
}
