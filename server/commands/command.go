package commands

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
)

// commandReplies caches the full replies of COMMAND and COMMAND DOCS.
type commandReplies struct {
	docs, info versionedReply
}

// versionedReply holds a reply for each cluster version, in RESP2 and RESP3.
type versionedReply [feature.Newest + 1][2]cachedReply

// cachedReply is a large constant reply, built on first use. Many clients request these on connect.
type cachedReply struct {
	once  sync.Once
	reply []byte
}

func (k *cachedReply) write(w *resp.Writer, do func(w *resp.Writer)) {
	k.once.Do(func() {
		own := resp.NewWriter(w.Proto(), nil)
		do(own)
		k.reply = slices.Clip(own.Bytes())
	})
	w.Raw(k.reply)
}

func commandCommands() []command { return []command{declCommand()} }

// introspectionFlags are the flags of COMMAND and its subcommands.
const introspectionFlags = spec.Loading | spec.Stale

func declCommand() command {
	sub := func(name, syntax, since, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Server, Categories: spec.CatConnection, Flags: introspectionFlags,
				Since: since, Cost: "O(N), where N is the number of commands", Summary: summary,
			},
			run: run, Ordering: early,
		}
	}
	unordered := func(c command) command {
		c.Tips = []string{"nondeterministic_output_order"}
		return c
	}
	withLine := func(c command) command {
		c.Cost = "O(N), where N is the number of arguments"
		return c
	}
	help := helpCommand("COMMAND", spec.Server, introspectionFlags, "5.0.0")
	help.Categories = spec.CatConnection
	all := unordered(sub("COMMAND", "", "2.8.13", "Describes all commands.", cmdCommandInfo))
	all.Arity = -1
	all.sub = []command{
		sub("COUNT", "", "2.8.13", "Returns the number of commands.", cmdCommandCount),
		unordered(sub("DOCS", "[command-name [command-name ...]]", "7.0.0", "Documents the given commands, or all.", cmdCommandDocs)),
		withLine(sub("GETKEYS", "command [arg [arg ...]]", "2.8.13", "Returns the keys in a command line.", cmdCommandGetkeys)),
		withLine(sub("GETKEYSANDFLAGS", "command [arg [arg ...]]", "7.0.0",
			"Returns the keys in a command line, and what the command does with each.", cmdCommandGetkeysandflags)),
		help,
		unordered(sub("INFO", "[command-name [command-name ...]]", "2.8.13", "Describes the given commands, or all.", cmdCommandInfo)),
		unordered(sub("LIST", "[FILTERBY <MODULE module-name | ACLCAT category | PATTERN pattern>]", "7.0.0",
			"Returns the names of the commands.", cmdCommandList)),
	}
	return all
}

// cmdCommandInfo implements COMMAND and COMMAND INFO.
func cmdCommandInfo(s caller, args [][]byte, w *resp.Writer) error {
	version := s.categoriesVersion()
	if len(args) <= 2 {
		s.writeAllCommands(w, &s.srv.replies.info, writeInfo)
		return nil
	}
	w.Array(len(args) - 2)
	for _, name := range args[2:] {
		if cmd, ok := s.visibleCommand(name); ok {
			spec.WriteInfo(w, cmd.At(version))
		} else {
			w.Null() // not NullArray, to match Redis
		}
	}
	return nil
}

// categoriesVersion returns the cluster version whose ACL categories apply.
func (s caller) categoriesVersion() uint64 { return cmp.Or(s.shared.Machine.Version(), feature.Newest) }

// writeAllCommands writes a reply about all visible commands from cache, which write fills.
func (s caller) writeAllCommands(w *resp.Writer, cache *versionedReply, write func(*resp.Writer, []spec.Command, uint64)) {
	version := s.categoriesVersion()
	cache[version][w.Proto()-2].write(w, func(w *resp.Writer) { write(w, s.shared.Catalog.OfferAt(version).Commands, version) })
}

func writeInfo(w *resp.Writer, all []spec.Command, version uint64) {
	w.Array(len(all))
	for i := range all {
		spec.WriteInfo(w, all[i].At(version))
	}
}

func cmdCommandCount(s caller, _ [][]byte, w *resp.Writer) error {
	w.Int(int64(len(s.visibleCommands())))
	return nil
}

func cmdCommandDocs(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) == 2 {
		s.writeAllCommands(w, &s.srv.replies.docs, writeAllDocs)
		return nil
	}
	var list []*spec.Command
	for _, name := range args[2:] {
		if cmd, ok := s.visibleCommand(name); ok {
			list = append(list, cmd)
		}
	}
	writeDocs(w, list)
	return nil
}

func writeAllDocs(w *resp.Writer, all []spec.Command, _ uint64) {
	list := make([]*spec.Command, len(all))
	for i := range all {
		list[i] = &all[i]
	}
	writeDocs(w, list)
}

func writeDocs(w *resp.Writer, list []*spec.Command) {
	w.Map(len(list))
	for _, cmd := range list {
		w.BulkString(cmd.FullName())
		spec.WriteDocs(w, cmd)
	}
}

const (
	errNoSuchCommand  resp.Error = "ERR Invalid command specified"
	errNoKeyArguments resp.Error = "ERR The command has no key arguments"
	errCommandArity   resp.Error = "ERR Invalid number of arguments specified for command"
	errCommandArgs    resp.Error = "ERR Invalid arguments specified for command"
)

// keysOf returns the key positions in a command line.
func keysOf(c *catalog.Commands, line [][]byte) ([]spec.KeyPos, error) {
	cmd, ok := c.Lookup(line)
	switch {
	case !ok:
		return nil, errNoSuchCommand
	case !cmd.HasKeys():
		return nil, errNoKeyArguments
	case !cmd.Accepts(len(line)):
		return nil, errCommandArity
	}
	keys, ok := spec.Keys(nil, cmd, line)
	if !ok {
		return nil, errCommandArgs
	}
	return keys, nil
}

func cmdCommandGetkeys(s caller, args [][]byte, w *resp.Writer) error {
	line := args[2:]
	keys, err := keysOf(s.shared.Catalog, line)
	if err != nil {
		return err
	}
	w.Array(len(keys))
	for _, k := range keys {
		w.Bulk(line[k.Pos])
	}
	return nil
}

func cmdCommandGetkeysandflags(s caller, args [][]byte, w *resp.Writer) error {
	line := args[2:]
	keys, err := keysOf(s.shared.Catalog, line)
	if err != nil {
		return err
	}
	w.Array(len(keys))
	for _, k := range keys {
		w.Array(2)
		w.Bulk(line[k.Pos])
		spec.WriteKeyFlags(w, k.Flags)
	}
	return nil
}

func cmdCommandList(s caller, args [][]byte, w *resp.Writer) error {
	keep, err := listFilter(args[2:], s.categoriesVersion())
	if err != nil {
		return err
	}
	var names []string
	take := func(c *spec.Command) {
		if keep(c) {
			names = append(names, c.FullName())
		}
	}
	all := s.visibleCommands()
	for i := range all {
		take(&all[i])
		for j := range all[i].Subcommands {
			take(&all[i].Subcommands[j])
		}
	}
	writeStrings(w, names)
	return nil
}

// listFilter parses the options of COMMAND LIST.
func listFilter(options [][]byte, version uint64) (keep func(*spec.Command) bool, err error) {
	if len(options) == 0 {
		return func(*spec.Command) bool { return true }, nil
	}
	if len(options) != 3 || spec.Upper(options[0]) != "FILTERBY" {
		return nil, resp.ErrSyntax
	}
	value := strings.ToLower(string(options[2]))
	switch spec.Upper(options[1]) {
	case "MODULE":
		return func(c *spec.Command) bool { return value != "" && strings.EqualFold(c.Group.Module(), value) }, nil
	case "ACLCAT":
		category, ok := spec.CategoryByName(value)
		return func(c *spec.Command) bool { return ok && c.At(version).ACL()&category != 0 }, nil
	case "PATTERN":
		return func(c *spec.Command) bool { return glob.Match(value, c.FullName()) }, nil
	}
	return nil, resp.ErrSyntax
}
