package ddl

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// plainNames pairs the commands that succeed if their change is already in place with the commands that they otherwise are.
var plainNames = [][2]string{
	{"FT._CREATEIFNX", "FT.CREATE"}, {"FT._ALTERIFNX", "FT.ALTER"}, {"FT._DROPIFX", "FT.DROP"}, {"FT._DROPINDEXIFX", "FT.DROPINDEX"},
	{"FT._ALIASADDIFNX", "FT.ALIASADD"}, {"FT._ALIASDELIFX", "FT.ALIASDEL"},
}

// PlainName returns the name of the command that a conditional command such as FT._CREATEIFNX is based on, or else name.
// Both are in uppercase.
func PlainName(name string) string {
	for _, pair := range plainNames {
		if pair[0] == name {
			return pair[1]
		}
	}
	return name
}

// Plain returns args with the PlainName of their command, and reports whether that is another name.
func Plain(args [][]byte) (_ [][]byte, conditional bool) {
	name := spec.Upper(args[0])
	if PlainName(name) == name {
		return args, false
	}
	return slices.Concat([][]byte{[]byte(PlainName(name))}, args[1:]), true
}

func plain(args command.Args) command.Args {
	args, _ = Plain(args)
	return args
}

func conditionalCommands() []command.Command {
	isGone := func(c *schema.Catalog, args command.Args) bool {
		_, dropping := c.ResolveDrop(string(args[1]))
		return c.Resolve(string(args[1])) == nil && !dropping
	}
	return []command.Command{
		conditional(declFTCreate, "FT._CREATEIFNX", "an index has the name", func(c *schema.Catalog, args command.Args) bool {
			return c.Get(string(args[1])) != nil
		}),
		conditional(declFTAlter, "FT._ALTERIFNX", "the index has the first field", hasFirstField),
		conditional(declFTDrop, "FT._DROPIFX", "the index does not exist", isGone),
		conditional(declFTDropIndex, "FT._DROPINDEXIFX", "the index does not exist", isGone),
		conditional(declFTAliasAdd, "FT._ALIASADDIFNX", "the index has the alias", func(c *schema.Catalog, args command.Args) bool {
			return slices.Contains(c.Aliases(string(args[2])), string(args[1]))
		}),
		conditional(declFTAliasDel, "FT._ALIASDELIFX", "the name refers to no index", isGone),
	}
}

func hasFirstField(c *schema.Catalog, args command.Args) bool {
	d, w := c.Resolve(string(args[1])), schema.NewWords(args[2:])
	w.Accept("SKIPINITIALSCAN")
	return d != nil && w.Accept("SCHEMA") && w.Accept("ADD") && w.Len() > 0 && d.Field(w.Text("field")) >= 0
}

// conditional returns a variant of base that only replies OK if isDone reports true.
func conditional(base command.Command, name, condition string, isDone func(*schema.Catalog, command.Args) bool) command.Command {
	c := base
	c.Name, c.Summary, c.Deprecated = name, "Is like "+base.Name+", but does nothing if "+condition+".", ""
	if c.From = feature.SearchOptions; c.Recategorized.From != 0 {
		c.Recategorized = alwaysOnlySearch
	}
	c.Write = func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		if t.Spend(catalogEntrySteps * len(t.Catalog().List())); !isDone(t.Catalog(), args) {
			return base.Write(t, plain(args), w)
		}
		w.OK()
		return nil
	}
	c.Effects = command.Effect{Emit: func(t *keyspace.Txn, args command.Args) { base.Effects.Emit(t, plain(args)) }}
	c.Prefixes = func(v *keyspace.View, args command.Args) ([]string, permission.Access) {
		return base.Prefixes(v, plain(args))
	}
	return c
}
