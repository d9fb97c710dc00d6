package precheck

import (
	"github.com/raftkv/raftkv/cmd/internal/importer"
	"github.com/raftkv/raftkv/fsm/rdb/indexes"
	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/settings"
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
			s.checkSeriesSettings(n, m)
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

// checkSeriesSettings covers what configSets cannot: the module's arguments, and the keys that a policy creates.
func (s *checker) checkSeriesSettings(n *node, module resp.Value) {
	values, lines := importer.SeriesArguments(module), ""
	if v, ok := n.try("CONFIG", "GET", config.Compaction); ok && len(v.Elems) == 2 {
		values = map[string]string{config.Compaction: v.Elems[1].Text()}
	} else {
		for _, name := range config.Names {
			lines += configSet(settings.Find(name), values[name])
		}
	}
	if lines != "" {
		s.add(action, "To keep the arguments of the time series module, run the commands below in RaftKV.%s", lines)
	}
	if values[config.Compaction] != "" && s.groups != nil {
		s.add(action, "With several groups, %s applies only to series whose names have a hash tag.", config.Compaction)
	}
}
