package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
)

// Setting returns the value of a cluster setting.
func (m *Machine) Setting(name string) int64 { return m.status.load().system.Setting(name) }

// encodingLimits returns the encoding thresholds from the cluster settings.
func encodingLimits(s *system.State) keyspace.Limits {
	l := keyspace.DefaultLimits
	if len(s.Overrides()) == 0 {
		return l
	}
	l.Hash.Entries = int(s.Setting("hash-max-listpack-entries"))
	l.Hash.Value = int(s.Setting("hash-max-listpack-value"))
	l.SparseHLL = int(s.Setting("hll-sparse-max-bytes"))
	l.ListNode = int(s.Setting("list-max-listpack-size"))
	l.Set.Ints = int(s.Setting("set-max-intset-entries"))
	l.Set.Entries = int(s.Setting("set-max-listpack-entries"))
	l.Set.Value = int(s.Setting("set-max-listpack-value"))
	l.Stream.Bytes = int(s.Setting("stream-node-max-bytes"))
	l.Stream.Entries = int(s.Setting("stream-node-max-entries"))
	l.StreamRetention.Seconds = int(s.Setting("stream-idmp-duration"))
	l.StreamRetention.Size = int(s.Setting("stream-idmp-maxsize"))
	l.ZSet.Entries = int(s.Setting("zset-max-listpack-entries"))
	l.ZSet.Value = int(s.Setting("zset-max-listpack-value"))
	return l
}

// Below feature.FullStepCosts, a script had legacyScriptSteps, but much of the work inside its commands
// was free. commandSteps pays for about ten seconds of that work, so that such scripts keep working unless
// the operator has chosen a lower limit. An endless loop of cheap commands gains little from it.
const (
	legacyScriptSteps = 200_000_000
	commandSteps      = 4 * legacyScriptSteps
)

// scriptLimits returns the script limits from the cluster settings. RAFT.ONCE stores error texts in
// the replicated state, so a limit error mentions its setting only in cluster versions that have
// that setting.
func scriptLimits(s *system.State) script.Limits {
	set := s.ScriptLimits()
	l := script.Limits{Limits: lua.Limits{Steps: int(set.Steps), Memory: int(set.Memory)}, Written: int(set.Written), Reply: int(set.Reply)}
	if s.Effective() >= feature.ScriptLimits {
		const see = " (see the setting "
		l.StepsHint, l.MemoryHint = see+system.ScriptMaxSteps+")", see+system.ScriptMaxMemory+")"
		l.WrittenHint, l.ReplyHint = see+system.ScriptMaxWritten+")", see+system.ScriptMaxReply+")"
	}
	l.CheapArguments = s.Effective() >= feature.FullStepCosts
	l.FatalArguments = s.Effective() >= feature.AtomicLimits
	if s.Effective() >= feature.ExactLimits && set.Steps >= legacyScriptSteps {
		l.HostSteps = commandSteps
	}
	return l
}

func settingsDiffer(a, b *system.State) bool {
	return a != b && !slices.Equal(a.Overrides(), b.Overrides())
}
