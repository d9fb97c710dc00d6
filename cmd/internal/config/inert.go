package config

import (
	"strings"

	"github.com/raftkv/raftkv/server/settings"
)

// Inert settings are Redis settings that RaftKV accepts but ignores, so that existing command
// lines, variables and config files keep working.

// findInert returns the inert setting with the given name or alias, or nil.
func findInert(name string) *settings.Setting {
	if d := settings.Find(name); d != nil && d.Scope == settings.Inert && !strings.EqualFold(name, d.ConfAlias) {
		return d
	}
	return nil
}

// inertNames returns the names and aliases of all inert settings.
func inertNames() (names []string) {
	for _, d := range settings.InScope(settings.Inert) {
		names = append(names, d.Names()...)
	}
	return names
}

// takeInert records the inert flags in args and returns the remaining arguments. As in
// redis-server, a value may span several words: --save 3600 1.
func (s *resolver) takeInert(args []string) (rest []string) {
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			return append(rest, args[i:]...)
		}
		flag, isFlag := strings.CutPrefix(args[i], "--")
		name, value, joined := strings.Cut(flag, "=")
		p := findInert(name)
		if !isFlag || p == nil {
			rest = append(rest, args[i])
			continue
		}
		from := i + 1
		for !joined && i+1 < len(args) && !strings.HasPrefix(args[i+1], "--") {
			i++
		}
		if !joined {
			value = strings.Join(args[from:i+1], " ")
		}
		s.inert[p.Name], s.origin[p.Name] = value, ""
	}
	return rest
}

// readInert returns the inert settings that were set, by name, with values normalized as CONFIG GET
// reports them.
func (s *resolver) readInert() (map[string]string, error) {
	for _, name := range inertNames() {
		p := findInert(name)
		if _, given := s.inert[p.Name]; given {
			continue
		}
		if v, ok := s.lookup(name); ok {
			s.inert[p.Name], s.origin[p.Name] = v.value, v.origin
		}
	}
	if len(s.inert) == 0 {
		return nil, nil
	}
	kept := make(map[string]string)
	for name, value := range s.inert {
		shown, err := findInert(name).Parse(value)
		if other, ok := synonyms[strings.ToLower(value)]; err != nil && ok {
			shown, err = findInert(name).Parse(other)
		}
		if size := plainSize(value); err != nil && size != value {
			shown, err = findInert(name).Parse(size)
		}
		if err != nil {
			return nil, Usagef("--%s: %v", name, err)
		}
		kept[name] = shown
	}
	return kept, nil
}
