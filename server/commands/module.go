package commands

import (
	"fmt"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
)

// Libraries detect JSON, the probabilistic types, search and time series by looking for Redis's modules. A module is
// reported if the catalog has a command of it; see spec.Group.Module.

// moduleVersion is the version that all modules report: that of Redis 8.0's modules.
const moduleVersion = 80000

func declModule() command {
	const insteadModules = "this server cannot load modules"
	load := func(name, syntax, since string, arity int) spec.Command {
		return spec.Command{
			Name: name, Syntax: syntax, Arity: arity, Container: "MODULE", Group: spec.Server, Since: since,
			Flags: spec.Admin | spec.NoScript | spec.NoAsyncLoading,
		}
	}
	list := command{
		Command: spec.Command{
			Name: "LIST", Group: spec.Server, Flags: spec.Admin | spec.NoScript, Since: "4.0.0", Cost: "O(1)",
			Tips: []string{"nondeterministic_output_order"}, Summary: "Returns the Redis modules whose commands are built in.",
		},
		run: func(s caller, _ [][]byte, w *resp.Writer) error {
			s.writeModules(w)
			return nil
		},
		Ordering: early,
	}
	return command{
		Command: spec.Command{
			Name: "MODULE", Group: spec.Server, Since: "4.0.0", Cost: "Depends on subcommand.",
			Summary: "A container for commands about modules.",
		},
		sub: []command{
			helpCommand("MODULE", spec.Server, spec.Loading|spec.Stale, "5.0.0"),
			list,
			unsupported(load("LOAD", "path [arg [arg ...]]", "4.0.0", 0), insteadModules),
			unsupported(load("LOADEX", "path [CONFIG name value [name value ...]] [ARGS args [args ...]]", "7.0.0", -3), insteadModules),
			unsupported(load("UNLOAD", "name", "4.0.0", 0), insteadModules),
		},
	}
}

// offer returns the commands and modules of the cluster version. An uninitialized node will bootstrap at the newest.
func (s caller) offer() *catalog.Offer { return s.shared.Catalog.OfferAt(s.categoriesVersion()) }

// modules returns the names of the modules to report.
func (s caller) modules() []string { return s.offer().Modules }

// visibleCommands returns the commands that COMMAND describes.
func (s caller) visibleCommands() []spec.Command { return s.offer().Commands }

// visibleCommand finds one of visibleCommands, or a subcommand, by its full name.
func (s caller) visibleCommand(name []byte) (*spec.Command, bool) {
	c, ok := s.shared.Catalog.ByName(name)
	return c, ok && catalog.OfferedFrom(c) <= s.categoriesVersion()
}

// writeModules writes the list of MODULE LIST and HELLO. Source: redis/src/module.c:addReplyLoadedModules.
func (s caller) writeModules(w *resp.Writer) {
	names := s.modules()
	w.Array(len(names))
	for _, name := range names {
		w.Map(4)
		w.BulkString("name")
		w.BulkString(name)
		w.BulkString("ver")
		w.Int(moduleVersion)
		w.BulkString("path")
		w.BulkString("")
		w.BulkString("args")
		w.Array(0)
	}
}

func (r *infoReport) moduleSection() {
	for _, name := range r.modules() {
		r.field("module", fmt.Sprintf("name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]", name, moduleVersion))
	}
}

// search describes this node's indexes, without their names.
func (r *infoReport) search() {
	t := r.srv.Search.Totals()
	r.field("search_number_of_indexes", t.Indexes)
	r.field("search_indexes_building", t.Building)
	r.field("search_indexes_failed", t.Failed)
	r.field("search_total_num_docs", t.Documents)
	r.field("search_errors_indexing_failures", t.Rejected)
	r.field("search_pending_keys", t.Pending)
	r.field("search_unlinked_vectors", t.Unlinked)
	r.field("search_used_memory_indexes", t.Bytes)
}
