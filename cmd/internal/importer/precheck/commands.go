package precheck

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server"
)

// declared maps the command names in INFO commandstats to RaftKV's declarations.
var declared = sync.OnceValue(func() map[string]spec.Command {
	all := map[string]spec.Command{}
	for _, c := range server.New(server.Options{}, nil, fsm.New()).Commands() {
		for _, c := range append(slices.Clone(c.Subcommands), c) {
			all[c.FullName()] = c
		}
	}
	return all
})

// supported reports whether RaftKV implements the named command.
func supported(name string) bool {
	c, ok := declared()[name]
	return ok && !c.Unavailable
}

func (s *checker) countCommands(n *node) {
	seen := false
	for field, line := range n.info {
		name, is := strings.CutPrefix(strings.ToLower(field), "cmdstat_")
		if seen = seen || is; !is || infoValue(line, "calls") == 0 {
			continue
		}
		if s.used[name] += infoValue(line, "calls"); !supported(name) {
			s.accessesKeys[name] = n.accessesKeys(name)
		}
	}
	if !seen && len(n.info) > 0 {
		s.add(unchecked, "The commands in use: INFO has no commandstats. Compare your application with raftkv help commands.")
	}
	if n.info["valkey_version"] != "" || n.major() >= 8 {
		s.add(unchecked, "Command options. RaftKV supports the options of data commands up to Redis 8.10 and Valkey 9.1; "+
			"search your application for later ones.")
	}
}

// accessesKeys reports whether a command reads or writes keys. It assumes so if COMMAND INFO is
// unavailable.
func (n *node) accessesKeys(name string) bool {
	v, ok := n.try("COMMAND", "INFO", name)
	if !ok || len(v.Elems) == 0 || len(v.Elems[0].Elems) < 3 {
		return true
	}
	return slices.ContainsFunc(v.Elems[0].Elems[2].Elems, func(flag resp.Value) bool {
		return flag.Text() == "write" || flag.Text() == "readonly" || flag.Text() == "module"
	})
}

func (s *checker) reportCommands() {
	var needed, adminCommands, other []string
	for name, calls := range s.used {
		shown := escape(strings.ToUpper(strings.ReplaceAll(name, "|", " ")))
		switch c, known := declared()[name]; {
		case supported(name) && c.Differs:
			other = append(other, shown)
		case supported(name) || name == "psync": // sent by the source's own replicas
		case s.accessesKeys[name] && !known:
			needed = append(needed, fmt.Sprintf("%s (calls: %s)", shown, progress.Count(calls)))
		default:
			adminCommands = append(adminCommands, shown)
		}
	}
	if len(needed) > 0 {
		s.add(blocker, "Commands in use that RaftKV does not support: %s. Change your application first. Calls are counted since "+
			"the server's start or the last CONFIG RESETSTAT.", list(needed))
	}
	if len(adminCommands) > 0 {
		s.add(action, "Administrative commands that RaftKV refuses or lacks: %s. Check the tools that send them.", list(adminCommands))
	}
	if len(other) > 0 {
		s.add(note, "Commands in use that behave slightly differently in RaftKV: %s. See raftkv help commands.", list(other))
	}
}

func (s *checker) checkCode(n *node) {
	s.checkModules(n)
	if number(n.info["number_of_libraries"]) > 0 {
		s.add(note, "Function libraries are imported with the data. RaftKV limits scripts by steps rather than time: see raftkv help scripts.")
	}
	if number(n.info["number_of_cached_scripts"]) > 0 || n.info["cmdstat_evalsha"] != "" {
		s.add(note, "Cached scripts are not imported: clients get NOSCRIPT once, and must send them again. "+
			"RaftKV limits scripts by steps rather than time: see raftkv help scripts.")
	}
}

// field returns the named entry of a map reply, or the zero Value.
func field(m resp.Value, name string) resp.Value {
	v, _ := m.Lookup(name)
	return v
}

func (n *node) major() int64 {
	first, _, _ := strings.Cut(n.info["redis_version"], ".")
	return number(first)
}
