package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

// searchCommands returns the commands that read search indexes. They are session commands because an index is
// node-local, but count as reads. The state machine has those that change definitions.
func searchCommands() []command {
	return []command{declFTSearch, declFTAggregate, declFTHybrid, declFTCursor, declFTInfo, declFTTagVals, declFTExplain, declFTExplainCLI}
}

// indexRead declares a command whose first argument is an index.
func indexRead(c spec.Command) command {
	c.Group, c.Kind, c.Flags = spec.Search, spec.Read, spec.NoScript
	return command{Command: c, Ordering: session.Ordering{Searches: true}, run: func(s caller, args [][]byte, w *resp.Writer) error {
		return s.RunSearch(args, w)
	}}
}

var (
	declFTSearch = indexRead(spec.Command{
		Name: "FT.SEARCH", Syntax: "index query [option [option ...]]", Since: "1.0.0", Cost: "O(N), where N is the number of matches",
		Summary: "Returns the documents that match a query.",
	})
	declFTAggregate = indexRead(spec.Command{
		Name: "FT.AGGREGATE", Syntax: "index query [option [option ...]]", Since: "1.1.0", Cost: "O(N), where N is the number of matches",
		Summary: "Groups, transforms and sorts the documents that match a query.",
	})
	declFTHybrid = indexRead(spec.Command{
		Name: "FT.HYBRID", Syntax: "index SEARCH query VSIM field vector [option [option ...]]", Since: "8.4.0",
		Cost: "O(N), where N is the number of matches", Tips: []string{"nondeterministic_output"},
		Summary: "Combines the rankings of a text search and a vector search.",
	})
	declFTInfo = indexRead(spec.Command{
		Name: "FT.INFO", Syntax: "index", Since: "1.0.0", Cost: "O(1)", Tips: []string{"nondeterministic_output"},
		Summary: "Returns the definition and statistics of an index.",
	})
	declFTTagVals = indexRead(spec.Command{
		Name: "FT.TAGVALS", Syntax: "index field", Since: "1.0.0", Cost: "O(N), where N is the number of tags", Categories: spec.CatDangerous,
		Summary: "Returns the distinct values of a tag field.",
	})
	declFTExplain = indexRead(spec.Command{
		Name: "FT.EXPLAIN", Syntax: "index query [option [option ...]]", Since: "1.0.0", Cost: "O(N), where N is the length of the query",
		Summary: "Returns the parsed form of a query.",
	})
	declFTExplainCLI = indexRead(spec.Command{
		Name: "FT.EXPLAINCLI", Syntax: "index query [option [option ...]]", Since: "1.0.0", Cost: "O(N), where N is the length of the query",
		Summary: "Returns the parsed form of a query, as an array of lines.",
	})
)

var declFTCursor = command{
	Command: spec.Command{
		Name: "FT.CURSOR", Group: spec.Search, Since: "1.1.0", Cost: "Depends on the subcommand",
		Summary: "Reads or deletes a cursor of FT.AGGREGATE.",
	},
	sub: []command{
		cursorSubcommand(spec.Command{Name: "DEL", Syntax: "index cursor", Cost: "O(1)", Summary: "Deletes a cursor."}),
		helpCommand("FT.CURSOR", spec.Search, spec.Loading|spec.Stale, "1.1.0"),
		cursorSubcommand(spec.Command{
			Name: "READ", Syntax: "index cursor [COUNT count]", Cost: "O(N), where N is the count", Summary: "Returns the next rows of a cursor.",
		}),
	},
}

// cursorSubcommand declares a command that may wait for another node, which a transaction must not.
func cursorSubcommand(c spec.Command) command {
	c.Group, c.Kind, c.Flags, c.Since = spec.Search, spec.Read, spec.NoScript|spec.NoMulti, "1.1.0"
	return command{Command: c, run: func(s caller, args [][]byte, w *resp.Writer) error { return s.RunCursor(args, w) }}
}

// search describes this node's indexes, without their names.
func (r *infoReport) search() {
	t := r.shared.Search.Totals()
	r.field("search_number_of_indexes", t.Indexes)
	r.field("search_indexes_building", t.Building)
	r.field("search_indexes_failed", t.Failed)
	r.field("search_total_num_docs", t.Documents)
	r.field("search_errors_indexing_failures", t.Rejected)
	r.field("search_pending_keys", t.Pending)
	r.field("search_unlinked_vectors", t.Unlinked)
	r.field("search_used_memory_indexes", t.Bytes)
}
