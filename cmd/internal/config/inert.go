package config

import (
	"slices"
	"strings"

	redis "github.com/raftkv/raftkv/server/settings"
)

// Settings of Redis that have no effect here are taken from the same three places as the
// others, because people bring the command lines and variables that they have.

// findInert returns such a setting by either of its names.
func findInert(name string) *redis.Inert {
	i := slices.IndexFunc(redis.Inerts, func(p redis.Inert) bool {
		return strings.EqualFold(p.Name, name) || p.Alias != "" && strings.EqualFold(p.Alias, name)
	})
	if i < 0 {
		return nil
	}
	return &redis.Inerts[i]
}

// inertNames are all their names.
func inertNames() (names []string) {
	for _, p := range redis.Inerts {
		if names = append(names, p.Name); p.Alias != "" {
			names = append(names, p.Alias)
		}
	}
	return names
}

// takeInert takes their flags out of a command line. As with redis-server, a value may have
// several words: --save 3600 1.
func (s *source) takeInert(args []string) (rest []string) {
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
		s.inert[p.Name], s.where[p.Name] = value, ""
	}
	return rest
}

// readInert returns the values that were given, by name, as CONFIG GET shows them.
func (s *source) readInert() (map[string]string, error) {
	for _, name := range inertNames() { // the environment wins over the file
		p := findInert(name)
		if _, given := s.inert[p.Name]; given {
			continue
		}
		if v, ok := s.env[EnvName(name)]; ok {
			s.inert[p.Name], s.where[p.Name] = v, EnvName(name)+" in the environment"
		} else if v, ok := s.file[name]; ok {
			s.inert[p.Name], s.where[p.Name] = v.value, v.place()
		}
	}
	if len(s.inert) == 0 {
		return nil, nil
	}
	kept := make(map[string]string)
	for name, value := range s.inert {
		shown, err := findInert(name).Read(value)
		if other, ok := synonyms[strings.ToLower(value)]; err != nil && ok {
			shown, err = findInert(name).Read(other)
		}
		if err != nil {
			return nil, s.place(Usagef("--%s: %v", name, err))
		}
		kept[name] = shown
	}
	return kept, nil
}
