package config

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/server/settings"
)

// Inert settings are Redis settings that RaftKV accepts but ignores, so that existing command
// lines, variables and config files keep working.

// findInert returns the inert or translated setting with the given name or alias, or nil. Both kinds are
// read in the same way, without kong.
func findInert(name string) *settings.Setting {
	if d := settings.Find(name); d != nil && (d.Scope == settings.Inert || d.Scope == settings.Translated) {
		return d
	}
	return nil
}

// inertNames returns the names and aliases of all inert and translated settings.
func inertNames() (names []string) {
	for _, d := range slices.Concat(settings.InScope(settings.Inert), settings.InScope(settings.Translated)) {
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
		if err != nil && findInert(name).Tolerant {
			shown, err = value, nil
		}
		if err != nil {
			return nil, Usagef("--%s: %v", name, err)
		}
		kept[name] = shown
	}
	return kept, nil
}

// takeTranslated moves the translated settings from c.Ignored to c.Redis.Translated.
func (c *Config) takeTranslated() {
	for _, d := range settings.InScope(settings.Translated) {
		if value, given := c.Ignored[d.Name]; given {
			if c.Redis.Translated == nil {
				c.Redis.Translated = make(map[string]string)
			}
			c.Redis.Translated[d.Name] = value
			delete(c.Ignored, d.Name)
		}
	}
}

// inertRank is like rank for a setting that findInert knows, once readInert has run.
func (s *resolver) inertRank(name string) (r rank) {
	if _, given := s.inert[name]; given && s.origin[name] == "" {
		return fromFlag
	}
	for _, alias := range findInert(name).Names() {
		r = max(r, s.rank(alias))
	}
	return r
}
