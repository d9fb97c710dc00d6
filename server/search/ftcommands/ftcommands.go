// Package ftcommands connects search to sessions. It declares the FT.* commands that read an index,
// prepares those that change definitions, and checks permissions against the keys that an index covers.
// It parses no query and holds no index; package search does both.
package ftcommands

import (
	"context"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/shard/home"
	"github.com/raftkv/raftkv/server/search"
	"github.com/raftkv/raftkv/server/search/drop"
	"github.com/raftkv/raftkv/server/session"
)

// Commands serves the search commands of one node. It is safe for concurrent use after Start.
type Commands struct {
	shared *session.Shared
	engine *search.Engine
	drops  *drop.Worker
}

// New returns Commands whose declarations can be passed to sh.Declare. Call Start before any of them runs.
func New(sh *session.Shared) *Commands { return &Commands{shared: sh} }

// Start creates the node's Engine, after it has set cfg.SyncHome and cfg.OnCatalog. Call it after [session.Shared.Init].
func (c *Commands) Start(cfg search.Config) *search.Engine {
	c.drops = c.newDropWorker()
	if c.shared.Groups != nil {
		home.Handle(c.shared.Home, topicDelDocs, c.handleDelDocs)
	}
	cfg.SyncHome, cfg.OnCatalog = c.shared.Home.Sync, c.drops.Notify
	c.engine = search.New(cfg)
	return c.engine
}

// FinishDrops deletes the documents of dropped indexes whenever this node leads, until ctx is done.
func (c *Commands) FinishDrops(ctx context.Context) { c.drops.Run(ctx) }

// Reads returns the commands that read search indexes. They are session commands because an index is
// node-local, but count as reads. The state machine has those that change definitions.
func (c *Commands) Reads() []session.Command {
	onlySearch := spec.Recategorization{From: feature.SearchCategories, Categories: spec.CatSearch} // Redis omits @read
	return []session.Command{
		c.indexRead(spec.Command{
			Name: "FT.SEARCH", Syntax: "index query [option [option ...]]", Since: "1.0.0", Cost: "O(N), where N is the number of matches",
			Summary: "Returns the documents that match a query.",
		}),
		c.indexRead(spec.Command{
			Name: "FT.AGGREGATE", Syntax: "index query [option [option ...]]", Since: "1.1.0", Cost: "O(N), where N is the number of matches",
			Summary: "Groups, transforms and sorts the documents that match a query.",
		}),
		c.indexRead(spec.Command{
			Name: "FT.HYBRID", Syntax: "index SEARCH query VSIM field vector [option [option ...]]", Since: "8.4.0",
			Cost: "O(N), where N is the number of matches", Tips: []string{"nondeterministic_output"},
			Summary: "Combines the rankings of a text search and a vector search.",
		}),
		c.indexRead(spec.Command{
			Name: "FT.PROFILE", Syntax: "index <SEARCH | AGGREGATE | HYBRID> [LIMITED] QUERY query [option [option ...]]", Since: "2.2.0",
			Cost: "O(N), where N is the number of matches", Tips: []string{"nondeterministic_output"},
			Summary: "Runs a query, and reports the work and time of its clauses and stages.",
		}),
		c.cursorCommand(),
		c.indexRead(spec.Command{
			Name: "FT.SPELLCHECK", Syntax: "index query [option [option ...]]", Since: "1.4.0",
			Cost:          "O(N) for each term, where N is the number of words in the index and the dictionaries",
			Summary:       "Suggests corrections for the terms of a query that the index lacks.",
			Recategorized: spec.Recategorization{From: feature.Search, Categories: spec.CatSearch},
		}),
		c.indexRead(spec.Command{
			Name: "FT.INFO", Syntax: "index", Since: "1.0.0", Cost: "O(1)", Tips: []string{"nondeterministic_output"},
			Summary: "Returns the definition and statistics of an index.", Recategorized: onlySearch,
		}),
		c.indexRead(spec.Command{
			Name: "FT.TAGVALS", Syntax: "index field", Since: "1.0.0", Cost: "O(N), where N is the number of tags", Categories: spec.CatDangerous,
			Recategorized: spec.Recategorization{From: feature.SearchCategories, Categories: spec.CatSearch | spec.CatRead | spec.CatSlow | spec.CatDangerous},
			Summary:       "Returns the distinct values of a tag field.",
		}),
		c.indexRead(spec.Command{
			Name: "FT.EXPLAIN", Syntax: "index query [option [option ...]]", Since: "1.0.0", Cost: "O(N), where N is the length of the query",
			Summary: "Returns the parsed form of a query.", Recategorized: onlySearch,
		}),
		c.indexRead(spec.Command{
			Name: "FT.EXPLAINCLI", Syntax: "index query [option [option ...]]", Since: "1.0.0", Cost: "O(N), where N is the length of the query",
			Summary: "Returns the parsed form of a query, as an array of lines.", Recategorized: onlySearch,
		}),
	}
}

// indexRead declares a command whose first argument is an index.
func (c *Commands) indexRead(decl spec.Command) session.Command {
	decl.Group, decl.Kind, decl.Flags = spec.Search, spec.Read, spec.NoScript
	return session.Command{Command: decl, Run: c.read, Reader: c}
}

func (c *Commands) cursorCommand() session.Command {
	sub := func(name, syntax, cost, summary string) session.Command {
		return session.Command{Run: c.cursor, Command: spec.Command{
			Name: name, Syntax: syntax, Group: spec.Search, Kind: spec.Read, Since: "1.1.0", Cost: cost, Summary: summary,
			Flags: spec.NoScript | spec.NoMulti, // a cursor may be on another node, for which a transaction must not wait
		}}
	}
	return session.Command{
		Command: spec.Command{
			Name: "FT.CURSOR", Group: spec.Search, Since: "1.1.0", Cost: "Depends on the subcommand",
			Summary: "Reads or deletes a cursor of FT.AGGREGATE.",
		},
		Sub: []session.Command{
			sub("DEL", "index cursor", "O(1)", "Deletes a cursor."),
			sub("GC", "index cursor", "O(1)", "Returns 0, because idle cursors are deleted as they expire."),
			session.Help("FT.CURSOR", spec.Search, spec.Loading|spec.Stale, "1.1.0"),
			sub("READ", "index cursor [COUNT count]", "O(N), where N is the count", "Returns the next rows of a cursor."),
		},
	}
}
