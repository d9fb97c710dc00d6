package system

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// Setting declares a parameter, such as an encoding threshold, that affects the replicated
// state and must therefore be cluster-wide. If Redis has the same setting, the name, range and
// default match Redis's.
type Setting struct {
	Name         string
	Alias        string // the name before Redis 7.0, if any
	Default, Min int64
	Max          int64
	Choices      []string // for an enumeration, the name of each value from 0 to Max
	Bytes        bool     // a size in bytes, which may be given with a unit
	Fraction     bool     // a float64 that is not negative, stored as its bits, which have the same order
	Text         bool     // the value is a text, which its user parses; the default is empty
	Hidden       bool     // not exposed by CONFIG
	From         uint64   // cluster version that added it; 0 means feature.Settings
	// If MaxFrom is not 0, cluster versions below it accept values only up to FormerMax.
	FormerMax int64
	MaxFrom   uint64
}

// MaxMemoryPolicy names the eviction policy setting. Its value is an index into Policies.
const MaxMemoryPolicy = "maxmemory-policy"

// These settings tell the leader when and what to evict. Apply does not read them, because each entry
// carries its own memory budget. Until one is set, each node uses its own value.
const (
	MaxMemory        = "maxmemory"
	MaxMemorySamples = "maxmemory-samples"
	LFUDecayTime     = "lfu-decay-time"
	LFULogFactor     = "lfu-log-factor"
)

// Policies lists the eviction policies. The log stores the index, so the order must not change.
var Policies = []string{
	"volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
	"allkeys-lru", "allkeys-lfu", "allkeys-random", NoEviction,
	"volatile-lrm", "allkeys-lrm",
}

// NoEviction is the policy that evicts nothing.
const NoEviction = "noeviction"

// ActiveExpire names the setting that makes log entries remove expired keys and fields. DEBUG
// SET-ACTIVE-EXPIRE changes it. It is replicated because every replica must remove the same keys.
const ActiveExpire = "active-expire"

// AuditScripts names the setting that makes the entries of scripts carry their origin, because a script can flush.
// Apply does not read it.
const AuditScripts = "audit-scripts"

// ColdValues names the setting that makes all replicas charge for the values that may be on disk. It is on while any
// member has data tiering.
const ColdValues = "cold-values"

// Databases names the setting that holds the number of databases. It never decreases, so a database number that
// was valid stays valid. Nodes raise it to their configured value.
const Databases = "databases"

// NotifyKeyspaceEvents names the setting that enables keyspace notifications. Its value is a
// keyspace.Class.
const NotifyKeyspaceEvents = "notify-keyspace-events"

// settings is sorted by name. Adding a setting requires a new cluster version, because older
// binaries reject it.
var settings = [...]Setting{
	{Name: ActiveExpire, Default: 1, Min: 0, Max: 1, Hidden: true},
	{Name: AuditScripts, Max: 1, Choices: []string{"no", "yes"}, From: feature.Origins},
	{Name: "bf-error-rate", Default: FractionBits(0.01), Min: 1, Max: FractionBits(0.25), Fraction: true, From: feature.FilterSettings},
	{Name: "bf-expansion-factor", Default: 2, Max: 32768, From: feature.FilterSettings},
	{Name: "bf-initial-size", Default: 100, Min: 1, Max: 1 << 30, From: feature.FilterSettings},
	{Name: "cf-bucket-size", Default: 2, Min: 1, Max: 255, From: feature.FilterSettings},
	{Name: "cf-expansion-factor", Default: 1, Max: 32768, From: feature.FilterSettings},
	{Name: "cf-initial-size", Default: 1024, Min: 2, Max: 1 << 30, From: feature.FilterSettings},
	{Name: "cf-max-expansions", Default: 32, Min: 1, Max: 65536, From: feature.FilterSettings},
	{Name: "cf-max-iterations", Default: 20, Min: 1, Max: 65535, From: feature.FilterSettings},
	{Name: ColdValues, Max: 1, Hidden: true, From: feature.ColdValues},
	{Name: CrossSlot, Max: CrossSlotSplit, Choices: CrossSlotModes, From: feature.Sharding, FormerMax: CrossSlotRefuse, MaxFrom: feature.Routing},
	{Name: Databases, Default: entry.BaseDatabases, Min: entry.BaseDatabases, Max: entry.MaxDatabases, Hidden: true, From: feature.MoreDatabases},
	{Name: "hash-max-listpack-entries", Alias: "hash-max-ziplist-entries", Default: 512, Max: math.MaxInt64},
	{Name: "hash-max-listpack-value", Alias: "hash-max-ziplist-value", Default: 64, Max: math.MaxInt64, Bytes: true},
	{Name: "hll-sparse-max-bytes", Default: 3000, Max: math.MaxInt64, Bytes: true},
	{Name: LFUDecayTime, Default: 1, Max: math.MaxInt32, From: feature.ClusterMemory},
	{Name: LFULogFactor, Default: 10, Max: math.MaxInt32, From: feature.ClusterMemory},
	{Name: "list-max-listpack-size", Alias: "list-max-ziplist-size", Default: -2, Min: math.MinInt32, Max: math.MaxInt32},
	{Name: MaxMemory, Max: math.MaxInt64, Bytes: true, From: feature.ClusterMemory},
	{Name: MaxMemoryPolicy, Default: 7, Max: 9, Choices: Policies, From: feature.Eviction, FormerMax: 7, MaxFrom: feature.EvictByModification},
	{Name: MaxMemorySamples, Default: 5, Min: 1, Max: math.MaxInt32, From: feature.ClusterMemory},
	{Name: MoveRate, Default: 32 << 20, Max: math.MaxInt64, Bytes: true, From: feature.Sharding},
	{Name: MoveRetention, Default: 600, Max: 7 * 86400, From: feature.KeptCopies},
	{Name: NotifyKeyspaceEvents, Max: 1<<24 - 1, From: feature.Notifications, FormerMax: 1<<15 - 1, MaxFrom: feature.SubkeyEvents},
	{Name: ScriptMaxMemory, Default: defaultScriptMemory, Min: 1 << 20, Max: 4 << 30, Bytes: true, From: feature.ScriptLimits},
	{Name: ScriptMaxReply, Default: defaultScriptReply, Min: 1 << 20, Max: 4 << 30, Bytes: true, From: feature.ScriptLimits},
	{Name: ScriptMaxSteps, Default: defaultScriptSteps, Min: 100_000, Max: 100_000_000_000, From: feature.ScriptLimits},
	{Name: ScriptMaxWritten, Default: defaultScriptWritten, Min: 1 << 20, Max: 64 << 30, Bytes: true, From: feature.ScriptLimits},
	{Name: SearchTanhFactor, Default: int64(schema.DefaultSettings.TanhFactor), Min: 1, Max: schema.MaxTanhFactor, From: feature.SearchOptions},
	{Name: SearchDialect, Default: int64(schema.DefaultSettings.Dialect), Min: 1, Max: 4, From: feature.Search},
	{Name: SearchScorer, Max: int64(len(schema.Scorers) - 1), Choices: schema.Scorers, From: feature.SearchOptions},
	{Name: SearchMaxAggregateResults, Default: schema.DefaultSettings.MaxAggregateResults, Max: 1 << 31, From: feature.Search},
	{Name: SearchMaxPrefixExpansions, Default: schema.DefaultSettings.MaxPrefixExpansions, Min: 1, Max: math.MaxUint32, From: feature.Search},
	{Name: SearchMaxResults, Default: schema.DefaultSettings.MaxSearchResults, Max: 1 << 31, From: feature.Search},
	{Name: SearchMinPrefix, Default: schema.DefaultSettings.MinPrefix, Min: 1, Max: math.MaxUint32, From: feature.Search},
	{Name: SearchTimeout, Default: schema.DefaultSettings.Timeout, Max: math.MaxInt32, From: feature.Search},
	{Name: "set-max-intset-entries", Default: 512, Max: math.MaxInt64},
	{Name: "set-max-listpack-entries", Default: 128, Max: math.MaxInt64},           // since Redis 7.2
	{Name: "set-max-listpack-value", Default: 64, Max: math.MaxInt64, Bytes: true}, // since Redis 7.2
	{Name: "stream-idmp-duration", Default: 100, Min: 1, Max: 86400, From: feature.StreamRefs},
	{Name: "stream-idmp-maxsize", Default: 100, Min: 1, Max: 10000, From: feature.StreamRefs},
	{Name: "stream-info-all-fields", Max: 1, Choices: []string{"no", "yes"}, From: feature.Fixes810},
	{Name: "stream-node-max-bytes", Default: 4096, Max: math.MaxInt64, Bytes: true},
	{Name: "stream-node-max-entries", Default: 100, Max: math.MaxInt64},
	{Name: TransactionMaxSteps, Default: defaultTransactionSteps, Min: 1, Max: 100_000_000_000, From: feature.AtomicLimits},
	{Name: "ts-chunk-size-bytes", Default: 4096, Min: 48, Max: 1 << 20, From: feature.TimeSeries},
	{Name: "ts-compaction-policy", Text: true, From: feature.TimeSeries},
	{Name: "ts-duplicate-policy", Max: 5, Choices: []string{"block", "last", "first", "min", "max", "sum"}, From: feature.TimeSeries},
	{Name: "ts-encoding", Max: 1, Choices: []string{"compressed", "uncompressed"}, From: feature.TimeSeries},
	{Name: "ts-ignore-max-time-diff", Max: math.MaxInt64, From: feature.TimeSeries},
	{Name: "ts-ignore-max-val-diff", Max: FractionBits(math.MaxFloat64), Fraction: true, From: feature.TimeSeries},
	{Name: "ts-retention-policy", Max: math.MaxInt64, From: feature.TimeSeries},
	{Name: "zset-max-listpack-entries", Alias: "zset-max-ziplist-entries", Default: 128, Max: math.MaxInt64},
	{Name: "zset-max-listpack-value", Alias: "zset-max-ziplist-value", Default: 64, Max: math.MaxInt64, Bytes: true},
}

// FractionBits returns the stored value of a Fraction.
func FractionBits(f float64) int64 { return int64(math.Float64bits(f)) }

// Settings returns all settings, sorted by name. The caller must not modify the slice.
func Settings() []Setting { return settings[:] }

func findSetting(name string) (i int, ok bool) {
	return slices.BinarySearchFunc(settings[:], name, func(s Setting, name string) int { return strings.Compare(s.Name, name) })
}

// settingMinVersion returns the cluster version that added a setting.
func settingMinVersion(name string) uint64 {
	i, ok := findSetting(name)
	if !ok {
		return feature.First
	}
	return max(settings[i].From, feature.Settings)
}

// Value is an explicitly set value of a setting.
type Value struct {
	Name string
	N    int64
	Text string `json:",omitempty"` // replaces N if the setting is a text
}

// MaxSettingText is the longest value of a text setting, in bytes.
const MaxSettingText = 4096

// IsText reports whether the named setting is a text.
func IsText(name string) bool {
	i, ok := findSetting(name)
	return ok && settings[i].Text
}

// Word returns the value as the log and backups store it.
func (v Value) Word() string {
	if IsText(v.Name) {
		return v.Text
	}
	return strconv.FormatInt(v.N, 10)
}

// ParseValue is the inverse of Value.Word. It does not check the range.
func ParseValue(name, word string) (v Value, err error) {
	if v.Name = name; IsText(name) {
		v.Text = word
	} else {
		v.N, err = strconv.ParseInt(word, 10, 64)
	}
	return v, err
}

// rangeMinVersion returns the cluster version that widened the setting's range to include v, or 0.
func (v *Value) rangeMinVersion() uint64 {
	if i, ok := findSetting(v.Name); ok && v.N > settings[i].FormerMax {
		return settings[i].MaxFrom
	}
	return 0
}

// Setting returns a setting's value or its default, or 0 for an unknown name.
func (s *State) Setting(name string) int64 {
	i, ok := findSetting(name)
	if !ok {
		return 0
	}
	if n, set := s.Override(name); set {
		return n
	}
	return settings[i].Default
}

// Value is Setting for a setting of any kind. It also reports whether the value was set explicitly.
func (s *State) Value(name string) (_ Value, set bool) {
	for _, v := range s.Overrides() {
		if v.Name == name {
			return v, true
		}
	}
	return Value{Name: name, N: s.Setting(name)}, false
}

// SettingText returns the value of a text setting.
func (s *State) SettingText(name string) string {
	v, _ := s.Value(name)
	return v.Text
}

// Override returns a numeric setting's value if it was set explicitly.
func (s *State) Override(name string) (n int64, ok bool) {
	for _, v := range s.Overrides() {
		if v.Name == name {
			return v.N, true
		}
	}
	return 0, false
}

// ExpiresActively reports whether ActiveExpire is on and no import needs the expired keys.
func (s *State) ExpiresActively() bool {
	if s.Importing() == ReplicaImport {
		return false
	}
	n, ok := s.Override(ActiveExpire)
	return !ok || n != 0
}

// Overrides returns the explicitly set settings, sorted by name. The caller must not modify the
// slice.
func (s *State) Overrides() []Value {
	if s == nil {
		return nil
	}
	return s.settings
}

// WithSettings validates the settings of a snapshot, in any order, and returns a copy of s with
// them.
func (s *State) WithSettings(values []Value) (*State, error) {
	if len(values) == 0 || s == nil {
		return s, nil
	}
	for i, v := range values {
		if err := v.check(); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(values[:i], func(w Value) bool { return w.Name == v.Name }) {
			return nil, fmt.Errorf("duplicate setting %q", v.Name)
		}
	}
	return s.withSettings(values), nil
}

func (s *State) withSettings(values []Value) *State {
	next := s.clone()
	next.settings = slices.Clone(next.settings)
	for _, v := range values {
		i, ok := slices.BinarySearchFunc(next.settings, v.Name, func(v Value, name string) int { return strings.Compare(v.Name, name) })
		if !ok {
			next.settings = slices.Insert(next.settings, i, v)
		}
		next.settings[i] = v
	}
	return next
}

func (v *Value) check() error {
	i, ok := findSetting(v.Name)
	switch {
	case !ok:
		return fmt.Errorf("unknown setting %q", v.Name)
	case v.N < settings[i].Min || v.N > settings[i].Max:
		return fmt.Errorf("setting %s cannot be %d", v.Name, v.N)
	case len(v.Text) > MaxSettingText:
		return fmt.Errorf("setting %s is limited to %d bytes", v.Name, MaxSettingText)
	}
	return nil
}

const cmdSettingsSet = "SETTINGS-SET"

// SettingsSet returns a command that changes settings atomically. If a setting is repeated, the
// last value wins.
func SettingsSet(values ...Value) entry.Command {
	words := []string{cmdSettingsSet}
	for _, v := range values {
		words = append(words, v.Name, v.Word())
	}
	return command(words...)
}

// IsSettingsSet reports whether args is a SettingsSet command.
func IsSettingsSet(args [][]byte) bool {
	return len(args) >= 3 && len(args)%2 == 1 && string(args[0]) == cmdSettingsSet
}

// ForClients reports whether args is a system command that a node may forward to the leader, on
// behalf of a client or of its own configuration.
func ForClients(args [][]byte) bool {
	return IsUsersSet(args) || IsSettingsSet(args) || isConfigRecord(args)
}

// setSettings applies a SettingsSet. words are its arguments after the name.
func (s *State) setSettings(words []string) (*State, error) {
	if feature.Settings > s.Effective() {
		return s, fmt.Errorf("the cluster has no settings yet")
	}
	var values []Value
	for i := 0; i < len(words); i += 2 {
		v, err := ParseValue(words[i], words[i+1])
		if err != nil {
			return s, fmt.Errorf("setting %q cannot be %q", words[i], words[i+1])
		}
		if err := v.check(); err != nil {
			return s, err
		}
		if v.rangeMinVersion() > s.Effective() { // same error as older binaries
			return s, fmt.Errorf("setting %s cannot be %d", v.Name, v.N)
		}
		if settingMinVersion(v.Name) > s.Effective() { // same error as older binaries
			return s, fmt.Errorf("unknown setting %q", v.Name)
		}
		if v.Name == CrossSlot && !ConfinesToSlot(v.N) && s.Shards().Sharded() {
			return s, fmt.Errorf("%s must be refuse while the cluster has several groups", CrossSlot)
		}
		if v.Name == Databases {
			v.N = max(v.N, s.Setting(Databases))
		}
		values = append(values, v)
	}
	return s.withSettings(values), nil
}
