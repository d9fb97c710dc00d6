package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

// searchCommands returns the commands that read search indexes. They are session commands because an index is
// node-local, but count as reads. The state machine has those that change definitions.
func searchCommands() []command {
	return []command{declFTSearch, declFTInfo, declFTTagVals, declFTExplain, declFTExplainCLI}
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

// search describes this node's indexes, without their names.
func (r *infoReport) search() {
	t := r.Search.Totals()
	r.field("search_number_of_indexes", t.Indexes)
	r.field("search_indexes_building", t.Building)
	r.field("search_indexes_failed", t.Failed)
	r.field("search_total_num_docs", t.Documents)
	r.field("search_errors_indexing_failures", t.Rejected)
	r.field("search_pending_keys", t.Pending)
	r.field("search_unlinked_vectors", t.Unlinked)
	r.field("search_used_memory_indexes", t.Bytes)
}
