package ddl

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// termSteps is the price of finding and changing one term, which copies a path of the dictionary's tree.
const termSteps = 150

// alwaysOnlySearch is onlySearch for a command that has never had other categories.
var alwaysOnlySearch = spec.Recategorization{From: feature.Search, Categories: spec.CatSearch}

// noPrefixes is the Prefixes function of the commands for dictionaries, which cover no keys.
func noPrefixes(*keyspace.View, command.Args) ([]string, permission.Access) { return nil, 0 }

var declFTDictAdd = command.Command{
	From: feature.SearchOptions,
	Command: spec.Command{
		Name: "FT.DICTADD", Syntax: "dictionary term [term ...]", Group: spec.Search, Flags: spec.DenyOOM, Recategorized: alwaysOnlySearch,
		Since: "8.0.0", Cost: "O(log N) for each term, with N the size of the dictionary.",
		Summary: "Adds terms to a dictionary of FT.SPELLCHECK, and returns how many are new.",
	},
	Write: changeTerms((*schema.Catalog).WithTerms), Effects: asKeyless, Prefixes: noPrefixes,
}

var declFTDictDel = command.Command{
	From: feature.SearchOptions,
	Command: spec.Command{
		Name: "FT.DICTDEL", Syntax: "dictionary term [term ...]", Group: spec.Search, Recategorized: alwaysOnlySearch,
		Since: "8.0.0", Cost: "O(log N) for each term, with N the size of the dictionary.",
		Summary: "Removes terms from a dictionary of FT.SPELLCHECK, and returns how many it had.",
	},
	Write: changeTerms(func(c *schema.Catalog, name string, terms [][]byte) (*schema.Catalog, error) {
		return c.WithoutTerms(name, terms), nil
	}),
	Effects: asKeyless, Prefixes: noPrefixes,
}

// changeTerms returns the handler of a command that either adds or removes terms, and replies with their number.
func changeTerms(change func(*schema.Catalog, string, [][]byte) (*schema.Catalog, error)) func(*keyspace.Txn, command.Args, *resp.Writer) error {
	return func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		c, name := t.Catalog(), string(args[1])
		t.Spend(catalogEntrySteps*(len(c.List())+len(c.Dictionaries())) + termSteps*len(args[2:]))
		next, err := change(c, name, args[2:])
		if err == nil {
			err = setCatalog(t, next)
		}
		if err != nil {
			return err
		}
		added := next.Dictionary(name).Len() - c.Dictionary(name).Len()
		w.Int(int64(max(added, -added)))
		return nil
	}
}

var declFTDictDump = command.Command{
	From: feature.SearchOptions,
	Command: spec.Command{
		Name: "FT.DICTDUMP", Syntax: "dictionary", Group: spec.Search, Recategorized: alwaysOnlySearch,
		Since: "8.0.0", Cost: "O(N) with N the size of the dictionary.",
		Summary: "Returns the terms of a dictionary of FT.SPELLCHECK.",
	},
	Prefixes: noPrefixes,
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		d := v.Catalog().Dictionary(string(args[1]))
		v.Spend(command.VisitSteps * d.Len())
		w.Set(d.Len())
		for term := range d.Terms() {
			w.BulkString(term)
		}
		return nil
	},
}
