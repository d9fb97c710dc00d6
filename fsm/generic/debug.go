package generic

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// debugCommands returns the DEBUG subcommands that inspect keys. Package server implements the
// other subcommands and controls access to DEBUG. It also owns the declaration that COMMAND
// reports, which lists no subcommands, as in Redis.
func debugCommands() []command.Command {
	return command.WithMinVersion(3, []command.Command{declDebug})
}

var declDebug = command.Command{
	Command: spec.Command{
		Name: "DEBUG", Syntax: "<DIGEST | DIGEST-VALUE [key [key ...]] | HTSTATS index | HTSTATS-KEY key | OBJECT key | SDSLEN key>", Group: spec.Server,
		Flags: spec.Admin | spec.NoScript | spec.Loading | spec.Stale,
		Since: "1.0.0", Cost: "Depends on the subcommand.",
		Summary: "Inspects server internals.",
	},
	Read:        cmdDebug,
	CountVisits: debugVisits,
}

// debugSubcommands lists the subcommands with the number of arguments that follow the name.
var debugSubcommands = []struct {
	name             string
	minArgs, maxArgs int
	read             func(*keyspace.View, command.Args, *resp.Writer) error
}{
	{"DIGEST", 0, 0, debugDigest},
	{"DIGEST-VALUE", 0, 1 << 20, debugDigestValue},
	{"HTSTATS", 1, 1, debugTable},
	{"HTSTATS-KEY", 1, 1, debugTableOfKey},
	{"OBJECT", 1, 1, debugObject},
	{"SDSLEN", 1, 1, debugString},
}

func cmdDebug(v *keyspace.View, args command.Args, w *resp.Writer) error {
	for i := range debugSubcommands {
		d := &debugSubcommands[i]
		if n := len(args) - 2; command.Is(args[1], d.name) && d.minArgs <= n && n <= d.maxArgs {
			return d.read(v, args, w)
		}
	}
	return resp.SubcommandSyntax(args[0], args[1])
}

// debugObject implements DEBUG OBJECT. Addresses and access times are not stored, so it reports
// address 0, an idle time of 0 and the current 24-bit LRU clock.
func debugObject(v *keyspace.View, args command.Args, w *resp.Writer) error {
	e, ok := v.PeekUndeclared(args[2])
	if !ok {
		return resp.ErrNoSuchKey
	}
	const clockBits = 24
	line := fmt.Sprintf("Value at:0x0 refcount:%d encoding:%s serializedlength:%d lru:%d lru_seconds_idle:0",
		refCount(e), encoding(v, e), serializedLength(v, e), v.Wall()/1000&(1<<clockBits-1))
	if value, ok := e.Value().(datatype.Describer); ok {
		line += value.Describe(v)
	}
	w.Simple(line)
	return nil
}

// serializedLength returns the length of the DUMP payload without its type, version and checksum.
func serializedLength(v *keyspace.View, e keyspace.Entry) int {
	const framingLen = 1 + 2 + 8
	if checkDump(e) != nil {
		return e.Size()
	}
	return len(dumpPayload(v, e)) - framingLen
}

// debugString implements DEBUG SDSLEN. The key and value sizes add up to the reply of MEMORY USAGE.
func debugString(v *keyspace.View, args command.Args, w *resp.Writer) error {
	e, ok := v.PeekUndeclared(args[2])
	if !ok {
		return resp.ErrNoSuchKey
	}
	text, isText := e.Text()
	if _, isInt := text.Int(); !isText || isInt {
		return resp.ErrNotSDS
	}
	key := len(e.Key())
	w.Simple(fmt.Sprintf("key_sds_len:%d, key_sds_avail:0, key_zmalloc: %d, val_sds_len:%d, val_sds_avail:0, val_zmalloc: %d",
		key, key, text.Len(), e.Size()-key))
	return nil
}

// debugTable implements DEBUG HTSTATS. Keys live in a tree without slots or chains, so it reports
// only key counts.
func debugTable(v *keyspace.View, args command.Args, w *resp.Writer) error {
	db, err := command.ParseInt(args[2])
	switch {
	case err != nil:
		return err
	case db != int64(int(db)) || !v.HasDB(int(db)):
		return resp.ErrDebugDB
	}
	v.Within(int(db), func(v *keyspace.View) {
		keys, expire := v.Counts()
		w.Verbatim("txt", "[Dictionary HT]\n"+tableStats(keys)+"[Expires HT]\n"+tableStats(expire))
	})
	return nil
}

func tableStats(n int) string {
	if n == 0 {
		return "Hash table 0 stats (main hash table):\nNo stats available for empty dictionaries\n"
	}
	return fmt.Sprintf("Hash table 0 stats (main hash table):\n number of elements: %d\n", n)
}

// debugTableOfKey implements DEBUG HTSTATS-KEY.
func debugTableOfKey(v *keyspace.View, args command.Args, w *resp.Writer) error {
	e, ok := v.PeekUndeclared(args[2])
	if !ok {
		return resp.ErrNoSuchKey
	}
	c, isCollection := e.Value().(keyspace.Collection)
	if name := encoding(v, e); !isCollection || name != "hashtable" && name != "skiplist" {
		return resp.ErrNotHashTable
	}
	w.Verbatim("txt", tableStats(c.Len()))
	return nil
}

func debugVisits(_ *command.Command, v *keyspace.View, args command.Args) (n int) {
	switch {
	case len(args) < 2:
	case command.Is(args[1], "DIGEST"):
		return command.LongRead
	case command.Is(args[1], "DIGEST-VALUE"), command.Is(args[1], "OBJECT"):
		for _, key := range args[2:] {
			_, weight := command.Measure(v, key)
			n += weight
		}
	}
	return n
}
