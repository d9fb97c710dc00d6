package fsm

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp/spec"
)

// SetClock sets the nanosecond clock used to measure entry.Command.Took. The state never depends on
// it. Call SetClock before the first entry; without it, commands are not timed.
func (m *Machine) SetClock(clock func() int64) { m.timer.clock = clock }

// commandTimer measures how long commands take.
type commandTimer struct {
	clock func() int64 // nil disables timing
}

// minTimedArgs is the argument count at which even a fast command is timed.
const minTimedArgs = 32

// isFast reports whether c is so cheap that reading the clock would add noticeable overhead.
func isFast(c *spec.Command) bool { return c.Flags&spec.Fast != 0 || c.Cost == "O(1)" }

// start returns the current time, or 0 if the command is not worth timing.
func (t commandTimer) start(c *command, cmd *entry.Command) (at int64) {
	if t.clock == nil || c.fast && len(cmd.Args) < minTimedArgs {
		return 0
	}
	return t.clock()
}

// stop sets cmd.Took, unless began is 0.
func (t commandTimer) stop(cmd *entry.Command, began int64) {
	if began != 0 {
		cmd.Took = uint32(min((t.clock()-began)/1000, 1<<32-1))
	}
}
