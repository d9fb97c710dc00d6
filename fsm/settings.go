package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
)

// Setting returns the value of a cluster setting.
func (m *Machine) Setting(name string) int64 { return m.status.load().system.Setting(name) }

// SettingValue is Setting for a setting of any kind.
func (m *Machine) SettingValue(name string) system.Value {
	v, _ := m.status.load().system.Value(name)
	return v
}

// TieringInEffect reports whether m has data tiering, and the cluster version allows it. It never waits for Apply.
//
// Without keys, the version does not count, because a new or loading node does not know it yet. If such a node reported only
// its memory as capacity, the cluster would reject writes.
func (m *Machine) TieringInEffect() bool {
	return m.tiering != nil && (m.status.load().system.Effective() >= feature.ColdValues || m.Bytes() == 0)
}

// SearchSettings returns the cluster's settings for search.
func (m *Machine) SearchSettings() schema.Settings { return m.status.load().system.SearchSettings() }

// Catalog returns the definitions of the search indexes. It never waits for Apply.
func (m *Machine) Catalog() *schema.Catalog { return m.status.load().catalog }

// Databases returns the number of databases, which never decreases.
func (m *Machine) Databases() int { return int(m.Setting(system.Databases)) }

// fitDatabases raises the number of databases of an offline Machine to what has been loaded into it.
func (a *applier) fitDatabases() {
	if n := int64(a.m.keys.HighestDB() + 1); n > a.system.Setting(system.Databases) {
		a.runSystemCommand(&entry.Command{Args: system.SettingsSet(system.Value{Name: system.Databases, N: n}).Args}, nil)
	}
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
