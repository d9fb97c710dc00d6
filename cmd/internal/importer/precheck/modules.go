package precheck

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/rdb/indexes"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// checkModules reports the source's modules whose data an import would not copy exactly.
func (s *checker) checkModules(n *node) {
	modules, ok := n.try("MODULE", "LIST")
	if !ok && (n.major() >= 4 || len(n.info) == 0) {
		s.add(unchecked, "Modules: MODULE LIST is refused.")
	}
	var foreign []string
	for _, m := range modules.Elems {
		switch name := field(m, "name").Text(); {
		case name == "lua", name == "vectorset": // part of the server
		case name == spec.JSONModule, name == "RedisCompat":
		case name == "json":
			s.add(note, "Valkey's JSON module is loaded. RaftKV imports its documents, but answers as RedisJSON does, which differs "+
				"in some paths, replies and errors. A live import also runs the source's JSON commands that way.")
		case name == spec.BloomModule && n.hasCommand("bf.load"):
			s.add(action, "Valkey's Bloom module is loaded. It hashes differently from Redis's, so its filters cannot be imported: "+
				"add their items again.")
		case name == spec.BloomModule: // configSets covers its settings
		case name == spec.SeriesModule:
			s.checkSeriesDefaults(n)
		case name == spec.SearchModule:
			s.checkIndexes(n)
		default:
			foreign = append(foreign, escape(name))
		}
	}
	if len(foreign) > 0 {
		s.add(action, "Modules are loaded: %s. RaftKV does not support these modules, so their keys cannot be imported. "+
			"raftkv import --dry-run on an RDB file lists every such key.", list(foreign))
	}
}

func (n *node) hasCommand(name string) bool {
	v, ok := n.try("COMMAND", "INFO", name)
	return ok && len(v.Elems) > 0 && len(v.Elems[0].Elems) > 0
}

func (s *checker) checkIndexes(n *node) {
	names, ok := n.try("FT._LIST")
	if !ok {
		s.add(unchecked, "Search indexes: FT._LIST is refused.")
	}
	for _, name := range names.Elems {
		info, _ := n.try("FT.INFO", name.Text())
		x, err := indexes.FromInfo(name.Text(), info, resp.Value{})
		if err != nil {
			s.add(unchecked, "The search index %s: %v.", escape(name.Text()), err)
		} else if _, err := x.Normalize(); err != nil {
			s.add(action, "The search index %s cannot be imported: %s.", escape(name.Text()), escape(err.Error()))
		}
	}
}

// seriesDefaults holds the settings of the time series module that change new series, with the values that RaftKV has.
var seriesDefaults = [][2]string{
	{"ts-compaction-policy", ""}, {"ts-duplicate-policy", "block"}, {"ts-retention-policy", "0"},
	{"ts-ignore-max-time-diff", "0"}, {"ts-ignore-max-val-diff", "0"},
}

func (s *checker) checkSeriesDefaults(n *node) {
	for _, setting := range seriesDefaults {
		v, ok := n.try("CONFIG", "GET", setting[0])
		if !ok || len(v.Elems) < 2 {
			s.add(unchecked, "Time series: the module's defaults for new series cannot be read.")
			return
		}
		if value := v.Elems[1].Text(); !strings.EqualFold(value, setting[1]) && strings.Trim(value, "0.") != "" {
			s.add(action, "%s is %s, and RaftKV has no such setting. Existing series keep their options and rules, "+
				"but the application must pass them for each new series, also during a live import.", setting[0], escape(value))
		}
	}
}
