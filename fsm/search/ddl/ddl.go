// Package ddl declares and implements the commands that change or list the definitions of search indexes, such as
// FT.CREATE and FT.DROPINDEX. It never consults an index: indexes are derived state, so the commands that read them
// belong to the server.
package ddl

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/fsm/search/schema/filter"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Commands returns the declarations, before Command.Complete.
//
// An import may receive each change from several masters, so it succeeds if a change is already in place.
func Commands() []command.Command {
	list := []command.Command{
		declFTAliasAdd, declFTAliasDel, declFTAliasList, declFTAliasUpdate, declFTAlter, declFTCreate, declFTDrop, declFTDropIndex,
		declFTList, declFTSynDump, declFTSynUpdate, declDelDocs, declFTDictAdd, declFTDictDel, declFTDictDump,
	}
	list = append(list, conditionalCommands()...)
	for i := range list {
		list[i].ChecksPrefixes, list[i].Prepared = true, list[i].Group == spec.Search
	}
	return command.WithMinVersion(feature.Search, list)
}

// onlySearch takes a command out of @read or @write, where Redis does not have it.
var onlySearch = spec.Recategorization{From: feature.SearchCategories, Categories: spec.CatSearch}

// Prices of the commands that change definitions.
const (
	definitionByteSteps = 3 // parsing, encoding and hashing a byte
	catalogEntrySteps   = 2 // copying or searching the entry of one index
)

// setCatalog installs next, unless the catalog's growth exceeds the free memory. The catalog needs this check of its
// own, because the size of the keyspace does not include it.
func setCatalog(t *keyspace.Txn, next *schema.Catalog) error {
	if size := next.Memory(); !t.Memory.MayDefine(size-t.Catalog().Memory(), size) {
		return resp.LimitError(resp.ErrOOM)
	}
	t.SetCatalog(next)
	return nil
}

// changeCatalog returns the handler of a command that only changes the catalog.
func changeCatalog(change func(*keyspace.Txn, command.Args) (*schema.Catalog, error)) func(*keyspace.Txn, command.Args, *resp.Writer) error {
	return func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		t.Spend(catalogEntrySteps * len(t.Catalog().List()))
		next, err := change(t, args)
		if err == nil {
			err = setCatalog(t, next)
		}
		if err == nil {
			w.OK()
		}
		return err
	}
}

// asKeyless is the effect of a command that changes definitions.
var asKeyless = command.Effect{Emit: func(t *keyspace.Txn, args command.Args) { t.Effects().AddKeyless(t.DB(), args) }}

// readsIndexAt returns the Prefixes function of a command whose arguments at the given positions name indexes.
func readsIndexAt(positions ...int) func(*keyspace.View, command.Args) ([]string, permission.Access) {
	return func(v *keyspace.View, args command.Args) (prefixes []string, need permission.Access) {
		c := v.Catalog()
		for _, at := range positions {
			for _, d := range []*schema.Definition{c.Get(string(args[at])), c.Aliased(string(args[at]))} {
				if d != nil {
					prefixes = append(prefixes, d.Prefixes...)
				}
			}
		}
		return prefixes, permission.Reading
	}
}

var declFTCreate = command.Command{
	Command: spec.Command{
		Name: "FT.CREATE", Syntax: "index [option [option ...]] SCHEMA field type [argument [argument ...]]",
		Group: spec.Search, Flags: spec.DenyOOM, Recategorized: onlySearch, Differs: true,
		Since: "8.0.0", Cost: "O(N) with N the length of the definition.",
		Summary: "Defines a search index on hashes or JSON documents.",
	},
	Write: changeCatalog(createIndex), Effects: asKeyless, Prefixes: createdPrefixes, ParseMemory: command.AnyGrammar,
}

// createdPrefixes includes the index whose alias the new index would hide, and whose queries it would thus receive.
func createdPrefixes(v *keyspace.View, args command.Args) ([]string, permission.Access) {
	d, err := schema.PeekCreate(v.ClusterVersion, args)
	if err != nil {
		return nil, 0
	}
	if hidden := v.Catalog().Aliased(d.Name); hidden != nil && v.ClusterVersion >= feature.SearchCategories {
		return slices.Concat(d.Prefixes, hidden.Prefixes), permission.Reading
	}
	return d.Prefixes, permission.Reading
}

func createIndex(t *keyspace.Txn, args command.Args) (*schema.Catalog, error) {
	existing := t.Catalog().Get(string(args[1]))
	switch {
	case t.DB() != 0:
		return nil, schema.ErrOtherDatabase
	case existing != nil && !t.Imported:
		return nil, schema.ErrIndexExists
	case !admitsIndex(t):
		return nil, errIndexUnmeasured
	}
	t.Spend(parseSteps(args))
	d, err := schema.ParseCreateAt(t.ClusterVersion, args)
	if err == nil {
		err = filter.CheckPaths(d, t.ClusterVersion)
	}
	if err == nil {
		d, err = applySkip(t, d)
	}
	switch {
	case err != nil:
		return nil, err
	case existing == nil:
		return t.Catalog().With(d)
	case existing.Extends(d):
		return t.Catalog(), nil
	}
	return nil, schema.ErrIndexExists
}

const errSkipSharded resp.Error = "ERR with several groups, SKIPINITIALSCAN is not supported"

// applySkip completes a definition whose command has SKIPINITIALSCAN. Groups share neither key versions nor a point in
// time, so several cannot agree on the keys to skip. An import must succeed, and indexes those keys too.
func applySkip(t *keyspace.Txn, d *schema.Definition) (*schema.Definition, error) {
	switch {
	case !d.SkipsScan():
		return d, nil
	case !t.Sharded():
		return d.SkipUntil(t.NewVersion())
	case t.Imported:
		return d.Rescanned()
	}
	return nil, errSkipSharded
}

// unknown returns err, the error for a name that is no index, unless that would reveal a drop before it has ended.
func unknown(c *schema.Catalog, name []byte, err error) error {
	if _, dropping := c.ResolveDrop(string(name)); dropping {
		return schema.ErrStillDropping
	}
	return err
}

const errIndexUnmeasured resp.Error = "OOM a script may define an index only while the data would fit in memory twice: send the command on its own"

// admitsIndex reports whether a definition may be added or extended. The client's node estimates the size of an index
// before it logs the command, but cannot look into a script, whose index is assumed to be as large as the data.
func admitsIndex(t *keyspace.Txn) bool {
	if !t.Scripted || t.Memory == nil || t.Memory.Limit == nil {
		return true
	}
	return t.Bytes() <= t.Memory.Limit.WorkingMemory()
}

// parseSteps returns the cost of parsing a definition, whose fields are compared with each other.
func parseSteps(args command.Args) (steps int) {
	for _, arg := range args {
		steps += definitionByteSteps*len(arg) + min(len(args), schema.MaxFields)/16
	}
	return steps
}

// redefine returns the handler of a command that extends the definition that its first argument names.
func redefine(change func(d *schema.Definition, version uint64, args [][]byte) (*schema.Definition, error)) func(*keyspace.Txn, command.Args, *resp.Writer) error {
	return changeCatalog(func(t *keyspace.Txn, args command.Args) (*schema.Catalog, error) {
		d := t.Catalog().Resolve(string(args[1]))
		if d == nil {
			return nil, unknown(t.Catalog(), args[1], schema.ErrUnknownIndex)
		}
		t.Spend(parseSteps(args) + extendSteps(t, d, args))
		if t.Imported && command.Is(args[0], "FT.ALTER") && d.HasFields(args[4:]) {
			return t.Catalog(), nil
		}
		if command.Is(args[0], "FT.ALTER") && !admitsIndex(t) {
			return nil, errIndexUnmeasured
		}
		d, err := change(d, t.ClusterVersion, args)
		if err == nil && !onlyAddsTerms(t, args) {
			err = filter.CheckPaths(d, t.ClusterVersion)
		}
		if err == nil {
			d, err = applySkip(t, d)
		}
		if err != nil {
			return nil, err
		}
		return t.Catalog().With(d)
	})
}

// onlyAddsTerms reports whether a command is an FT.SYNUPDATE that is charged only for its own terms, and not for the
// size of the whole definition.
func onlyAddsTerms(t *keyspace.Txn, args command.Args) bool {
	return t.ClusterVersion >= feature.Search810 && command.Is(args[0], "FT.SYNUPDATE")
}

// extendSteps returns the cost of applying a parsed command to d.
func extendSteps(t *keyspace.Txn, d *schema.Definition, args command.Args) int {
	steps := definitionByteSteps * d.Size()
	if onlyAddsTerms(t, args) {
		const trees = 2 // by term and by group
		return min(steps, trees*termSteps*len(args[2:]))
	}
	return steps
}

var declFTAlter = command.Command{
	Command: spec.Command{
		Name: "FT.ALTER", Syntax: "index [SKIPINITIALSCAN] SCHEMA ADD field [argument [argument ...]]",
		Group: spec.Search, Flags: spec.DenyOOM, Recategorized: onlySearch,
		Since: "8.0.0", Cost: "O(N) with N the length of the definition.",
		Summary: "Adds fields to an index.",
	},
	Write: redefine((*schema.Definition).AlterAt), Effects: asKeyless, Prefixes: readsIndexAt(1), ParseMemory: command.AnyGrammar,
}

var declFTSynUpdate = command.Command{
	Command: spec.Command{
		Name: "FT.SYNUPDATE", Syntax: "index group [SKIPINITIALSCAN] term [term ...]",
		Group: spec.Search, Flags: spec.DenyOOM, Recategorized: onlySearch,
		Since: "8.0.0", Cost: "O(log N) for each term, with N the number of synonyms.",
		Summary: "Adds terms to a group of synonyms, which applies to all documents.",
	},
	Write: redefine((*schema.Definition).UpdateSynonymsAt), Effects: asKeyless, Prefixes: readsIndexAt(1),
}

var declFTSynDump = command.Command{
	Command: spec.Command{
		Name: "FT.SYNDUMP", Syntax: "index", Group: spec.Search, Recategorized: onlySearch,
		Since: "8.0.0", Cost: "O(N) with N the number of synonyms.",
		Summary: "Returns the synonyms of an index with their groups.",
	},
	Prefixes: readsIndexAt(1),
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		d := v.Catalog().Resolve(string(args[1]))
		if d == nil {
			return unknown(v.Catalog(), args[1], schema.NoSuchIndex(string(args[1])))
		}
		v.Spend(command.VisitSteps * d.NumSynonyms())
		w.Map(d.NumSynonyms())
		for _, s := range d.Synonyms() {
			w.BulkString(s.Term)
			w.Array(len(s.Groups))
			for _, group := range s.Groups {
				w.BulkString(group)
			}
		}
		return nil
	},
}

var declFTList = command.Command{
	Command: spec.Command{
		Name: "FT._LIST", Group: spec.Search,
		Recategorized: spec.Recategorization{From: feature.SearchCategories, Categories: spec.CatSearch | spec.CatAdmin | spec.CatSlow},
		Since:         "8.0.0", Cost: "O(N) with N the number of indexes.",
		Summary: "Returns the names of all indexes.",
	},
	Read: func(v *keyspace.View, _ command.Args, w *resp.Writer) error {
		v.Spend(command.VisitSteps * len(v.Catalog().List()))
		v.Catalog().WriteNames(w)
		return nil
	},
}

var declFTAliasAdd = command.Command{
	Command: spec.Command{
		Name: "FT.ALIASADD", Syntax: "alias index", Group: spec.Search, Flags: spec.DenyOOM, Recategorized: onlySearch,
		Since: "8.0.0", Cost: "O(N) with N the number of indexes.",
		Summary: "Gives an index another name.",
	},
	Write: changeCatalog(func(t *keyspace.Txn, args command.Args) (*schema.Catalog, error) {
		if t.Imported {
			return moveAlias(t, args)
		}
		return addAlias(t, t.Catalog(), args)
	}),
	Effects: asKeyless, Prefixes: readsIndexAt(2),
}

var declFTAliasUpdate = command.Command{
	Command: spec.Command{
		Name: "FT.ALIASUPDATE", Syntax: "alias index", Group: spec.Search, Flags: spec.DenyOOM, Recategorized: onlySearch,
		Since: "8.0.0", Cost: "O(N) with N the number of indexes.",
		Summary: "Adds an alias, or moves it to another index.",
	},
	Write: changeCatalog(moveAlias), Effects: asKeyless, Prefixes: readsIndexAt(1, 2),
}

func moveAlias(t *keyspace.Txn, args command.Args) (*schema.Catalog, error) {
	return addAlias(t, t.Catalog().WithoutAlias(string(args[1])), args)
}

func addAlias(t *keyspace.Txn, c *schema.Catalog, args command.Args) (*schema.Catalog, error) {
	next, err := c.WithAlias(string(args[1]), string(args[2]))
	if err != nil {
		return nil, unknown(c, args[2], err)
	}
	if c.Get(string(args[1])) != nil && !t.Imported { // in the source, the index may be the newer one
		return nil, resp.Error("Alias conflicts with an existing index name")
	}
	return next, nil
}

var declFTAliasDel = command.Command{
	Command: spec.Command{
		Name: "FT.ALIASDEL", Syntax: "alias", Group: spec.Search, Recategorized: onlySearch,
		Since: "8.0.0", Cost: "O(N) with N the number of indexes.",
		Summary: "Removes an alias.",
	},
	Write: changeCatalog(func(t *keyspace.Txn, args command.Args) (*schema.Catalog, error) {
		c, alias := t.Catalog(), string(args[1])
		if c.Aliased(alias) == nil && !t.Imported {
			return nil, unknown(c, args[1], resp.Error("Alias does not exist"))
		}
		return c.WithoutAlias(alias), nil
	}),
	Effects: asKeyless, Prefixes: readsIndexAt(1),
}

var declFTAliasList = command.Command{
	From: feature.Search810,
	Command: spec.Command{
		Name: "FT.ALIASLIST", Syntax: "index", Group: spec.Search, Recategorized: alwaysOnlySearch,
		Since: "8.10.0", Cost: "O(N) with N the number of aliases.",
		Summary: "Returns the aliases of an index.",
	},
	Prefixes: readsIndexAt(1),
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		c, name := v.Catalog(), string(args[1])
		if c.Get(name) == nil { // as in Redis, an alias is not resolved
			return unknown(c, args[1], resp.Error("SEARCH_INDEX_NOT_FOUND Index not found: "+expr.Clip(name)))
		}
		aliases := c.Aliases(name)
		v.Spend(command.VisitSteps * len(aliases))
		w.Set(len(aliases))
		for _, alias := range aliases {
			w.BulkString(alias)
		}
		return nil
	},
}
