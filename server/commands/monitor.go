package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func monitorCommands() []command { return []command{declMonitor} }

var declMonitor = command{
	Command: spec.Command{
		Name: "MONITOR", Differs: true, Group: spec.Server, Flags: spec.Admin | spec.NoScript | spec.Loading | spec.Stale, Since: "1.0.0", Cost: "O(1)",
		Summary: "Streams every command until RESET. In cluster mode, only those of this node's clients.",
	},
	run: cmdMonitor,
}

const errMonitorInMulti resp.Error = "ERR MONITOR isn't allowed for DENY BLOCKING client"

// cmdMonitor does not reply if the client is already monitoring, as in Redis.
func cmdMonitor(s caller, _ [][]byte, w *resp.Writer) error {
	if s.ID() == 0 || s.InExec() {
		return errMonitorInMulti
	}
	if s.Monitor() {
		s.view().Monitor()
		w.OK()
	}
	return nil
}
