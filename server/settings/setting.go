// Package settings declares the settings that CONFIG knows, and holds a node's values. Flags,
// environment variables, YAML keys, redis.conf directives, CONFIG and the manual all derive from the
// declarations. The package knows nothing about those syntaxes, or about the code that uses a value.
package settings

import (
	"cmp"
	"slices"
	"strings"
)

// Setting declares a setting. Unless Own is set, its name, units and range are Redis's.
type Setting struct {
	Name    string
	Alias   string // another name, in CONFIG and in redis.conf
	Scope   Scope
	Type           // the values that CONFIG SET accepts
	Default string // in the syntax of CONFIG SET
	// Flag makes the setting a flag, an environment variable and a YAML key. Without it, the setting
	// is a redis.conf directive only, unless it is Inert or Translated.
	Flag *Flag

	Own            bool   // Redis has no such setting, so it needs a Flag
	Tolerant       bool   // an invalid value at startup is ignored and reported, because a release accepted any value
	Secret         bool   // the value is never shown
	MutableInRedis bool   // for Startup: CONFIG SET accepts the current value, and otherwise names the flag
	Why            string // for Inert: why it has no effect, or why some values are rejected
	SavesMemory    bool   // for Inert: another value than the default makes Redis use less memory; see MemoryWarning
	Since          uint64 // for Cluster: the cluster version that added it

	// field returns a pointer to the field that holds the value, of a type that Settings.Set knows.
	// If field is nil, the value is kept as text.
	field   func(*Settings) any
	rejects func(canonical string) bool // for Inert and Translated; nil accepts every valid value
}

// Scope says when a setting can change, and which nodes a change affects.
type Scope int

const (
	// Node settings change with CONFIG SET until the node restarts. A standalone port changes them
	// on all nodes.
	Node Scope = iota + 1
	// PerNode is like Node, but nodes are meant to differ, so a change never affects other nodes.
	PerNode
	// Cluster settings are replicated through the log. Package system declares their types and defaults.
	Cluster
	// ACL settings are replicated as part of a user.
	ACL
	// Startup settings are fixed when the node starts.
	Startup
	// Translated settings are Redis's way to express what RaftKV's flags or TLS configuration
	// determine. They take effect at startup, and are not listed among the flags.
	Translated
	// Inert settings have no effect here, usually because the feature does not exist. Applications
	// and configuration files set them anyway, so values are validated as in Redis, stored and
	// reported. A value that implies a guarantee RaftKV does not provide is rejected.
	Inert
	// Constant settings are immutable in Redis and have no effect here. CONFIG GET reports the default.
	Constant
)

// Flag describes a setting on the command line.
type Flag struct {
	Name        string // if it differs from the setting's
	Group       string // the section of the manual's list of flags
	Placeholder string
	Help        string
	Type        Type // if the flag accepts other values than CONFIG SET
	NoDefault   bool // the flag is empty unless it is given, so Help states the default
	MayBeEmpty  bool // an empty value is meaningful, rather than a sign of an unset variable
}

var (
	all    = slices.Concat(withCluster(declared), withScope(Translated, translated), withScope(Inert, sorted(inert, tolerant(laterInert))), withScope(Constant, sorted(constants, laterConstants)))
	byName = index(func(d *Setting) []string { return []string{d.Name, d.Alias} })
	byFlag = index(func(d *Setting) []string { return []string{d.FlagName()} })
)

func withScope(scope Scope, list []*Setting) []*Setting {
	for _, d := range list {
		d.Scope = scope
	}
	return list
}

func tolerant(list []*Setting) []*Setting {
	for _, d := range list {
		d.Tolerant = d.rejects == nil
	}
	return list
}

func sorted(lists ...[]*Setting) []*Setting {
	return slices.SortedFunc(slices.Values(slices.Concat(lists...)), func(a, b *Setting) int { return strings.Compare(a.Name, b.Name) })
}

func index(names func(*Setting) []string) map[string]*Setting {
	m := make(map[string]*Setting)
	for _, d := range all {
		for _, name := range names(d) {
			m[name] = d
		}
	}
	delete(m, "")
	return m
}

// All returns all settings. Those with flags are in the order of the manual, and the inert ones are
// sorted by name. The caller must not modify them.
func All() []*Setting { return all }

// InScope returns the settings that have the given scope, in the order of All.
func InScope(scope Scope) []*Setting {
	return slices.DeleteFunc(slices.Clone(all), func(d *Setting) bool { return d.Scope != scope })
}

// Find returns the setting with the given name or alias, ignoring case, or nil.
func Find(name string) *Setting { return byName[strings.ToLower(name)] }

// FindFlag returns the setting that has the given flag, or nil.
func FindFlag(name string) *Setting { return byFlag[name] }

// Names returns the names under which CONFIG knows the setting.
func (d *Setting) Names() []string {
	if d.Alias == "" {
		return []string{d.Name}
	}
	return []string{d.Name, d.Alias}
}

// FlagName returns the name of the setting's flag, or "" if it has none.
func (d *Setting) FlagName() string {
	if d.Flag == nil {
		return ""
	}
	return cmp.Or(d.Flag.Name, d.Name)
}

// FlagType returns the values that the setting's flag accepts.
func (d *Setting) FlagType() Type {
	if d.Flag == nil || d.Flag.Type.Kind == 0 {
		return d.Type
	}
	return d.Flag.Type
}

// WhyNoEffect returns the reason why an Inert or Constant setting has no effect.
func (d *Setting) WhyNoEffect() string { return cmp.Or(d.Why, whyInternal) }

// MemoryWarning returns a warning if value would make Redis use less memory, but has no effect here because the setting
// is Inert. Otherwise it returns "".
func (d *Setting) MemoryWarning(value string) string {
	if !d.SavesMemory || value == "" || value == d.Default {
		return ""
	}
	return d.Name + " has no effect, so the data may take more memory than in Redis: " + d.Why
}

// Parse validates a value for CONFIG SET and returns it in canonical form.
func (d *Setting) Parse(value string) (canonical string, err error) {
	canonical, err = d.Type.Parse(value)
	if err == nil && d.rejects != nil && d.rejects(canonical) {
		err = Error(d.Why)
	}
	return canonical, err
}

// Error is an error about a setting, worded for the client.
type Error string

func (e Error) Error() string { return string(e) }
