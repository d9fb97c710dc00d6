package cluster

import (
	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/poison"
)

// checkCrashes opens the crash file before the log is replayed. It returns a *poison.Error if the
// replay would reach an entry that has crashed this node repeatedly.
func (l *launcher) checkCrashes(logs raft.LogStore, snapshotIndex, lastIndex uint64) error {
	file, err := poison.OpenCrashFile(l.dir.Root(), l.identity().Cluster)
	if err != nil { // a node must be able to start on a full disk
		l.log.Warn("cannot open the crash file; repeated crashes at one log entry will not be detected", "error", err)
		return nil
	}
	if l.cfg.OwnsProcess {
		if err := file.CaptureRuntimeCrashes(); err != nil {
			l.log.Warn("fatal runtime errors will not be written to the crash file", "error", err)
		}
	}
	s := file.Suspect()
	l.watchdog.RecordTo(file, lastIndex)
	var e raft.Log
	if s.Index <= snapshotIndex || logs.GetLog(s.Index, &e) != nil || e.Term != s.Term {
		return nil
	}
	refusal := poison.NewError(s, e.Data, l.dir.Path())
	if s.Poisonous() && l.cfg.RetryEntry != s.Index {
		return refusal
	}
	if s.Crashes > 0 {
		l.log.Warn("this node crashed while it applied a log entry; trying the entry again", "index", s.Index, "commands", refusal.Commands, "cause", s.Cause)
	}
	return nil
}
