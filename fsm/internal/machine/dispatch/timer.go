package dispatch

import "github.com/raftkv/raftkv/fsm/entry"

// Timer measures how long commands take.
type Timer struct {
	Clock func() int64 // in nanoseconds; nil disables timing
}

// minTimedArgs is the argument count at which even a fast command is timed.
const minTimedArgs = 32

// Start returns the current time, or 0 if the command is not worth timing.
func (t Timer) Start(c *Command, cmd *entry.Command) (at int64) {
	if t.Clock == nil || c.Fast && len(cmd.Args) < minTimedArgs {
		return 0
	}
	return t.Clock()
}

// Stop sets cmd.Took, unless began is 0.
func (t Timer) Stop(cmd *entry.Command, began int64) {
	if began != 0 {
		cmd.Took = uint32(min((t.Clock()-began)/1000, 1<<32-1))
	}
}
