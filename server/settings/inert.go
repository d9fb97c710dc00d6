package settings

import (
	"log/slog"
	"slices"
	"strconv"
	"sync"
)

// Inert is a Redis setting that has no effect here, usually because the feature does not exist.
// Applications and configuration files set these anyway, so values are validated as in Redis,
// stored, and reported by CONFIG GET. A value that implies a guarantee RaftKV does not provide is
// rejected.
type Inert struct {
	Name, Alias string
	Default     string // Redis's default, unless that would be misleading
	Why         string // why it has no effect, or why some values are rejected
	Secret      bool   // CONFIG GET hides the value
	parse       parser
	rejects     func(canonical string) bool // nil accepts every valid value
}

// Parse validates a value and returns it as CONFIG GET reports it.
func (p *Inert) Parse(value string) (canonical string, err error) {
	canonical, err = p.parse(value)
	if err == nil && p.rejects != nil && p.rejects(canonical) {
		err = Error(p.Why)
	}
	return canonical, err
}

// LogIgnored logs that the setting has no effect.
func (p *Inert) LogIgnored(log *slog.Logger) {
	about := []any{"setting", p.Name}
	if p.Why != "" {
		about = append(about, "because", p.Why)
	}
	log.Info("Redis setting has no effect", about...)
}

// allBut returns a predicate that rejects everything except the given values.
func allBut(values ...string) func(string) bool {
	return func(canonical string) bool { return !slices.Contains(values, canonical) }
}

// below returns a predicate that rejects numbers less than lo.
func below(lo int64) func(string) bool {
	return func(canonical string) bool {
		n, _ := strconv.ParseInt(canonical, 10, 64)
		return n < lo
	}
}

// InertValues stores the values assigned to inert settings.
type InertValues struct {
	mu     sync.Mutex
	values map[string]string // guarded by mu; keyed by name
}

// Get returns the value of p, or its default.
func (k *InertValues) Get(p *Inert) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	value, ok := k.values[p.Name]
	switch {
	case !ok:
		return p.Default
	case p.Secret && value != "":
		return "(hidden)"
	}
	return value
}

// Set stores a value returned by Parse. It reports whether this is the first non-default value of
// p, in which case the caller should call LogIgnored.
func (k *InertValues) Set(p *Inert, canonical string) (first bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, set := k.values[p.Name]
	if !set && canonical == p.Default {
		return false
	}
	if k.values == nil {
		k.values = make(map[string]string)
	}
	k.values[p.Name] = canonical
	return !set
}
