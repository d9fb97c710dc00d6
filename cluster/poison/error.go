package poison

import (
	"fmt"

	"github.com/raftkv/raftkv/cluster/describe"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Error reports that a node refuses to apply a poison entry again. Restarting does not help.
type Error struct {
	Suspect
	Commands string // a summary of the entry
	DataDir  string
}

// NewError returns the Error for a suspect whose log entry has the given content.
func NewError(s Suspect, data []byte, dataDir string) *Error {
	e := &Error{Suspect: s, Commands: "it cannot be decoded", DataDir: dataDir}
	if b, err := entry.Decode(data); err == nil {
		e.Commands, _ = describe.Summary(b)
	}
	return e
}

func (e *Error) Error() string {
	return fmt.Sprintf("log entry %[1]d (%[2]s) has killed this node's process %[3]d times (last cause: %[4]s), so the node refuses to start. "+
		"To try again, for example with more memory, start it with --retry-entry %[1]d. "+
		"To drop the entry, stop all nodes and run this on the one with the longest log: raftkv recover --data-dir %[5]s --skip %[1]d. "+
		"For details, run: raftkv help poison",
		e.Index, e.Commands, e.Exits, e.Cause, e.DataDir)
}
