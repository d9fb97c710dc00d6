package cuckoo

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// lookup treats a key of another type as absent, as Redis does for lookups.
func lookup(v *keyspace.View, key []byte) (f filter, ok bool) {
	value, ok, _ := keyspace.Find[*sketch.Value[header]](v, key)
	return filter{Value: value, view: v}, ok
}

var declExists = command.Command{
	Command: spec.Command{
		Name: "CF.EXISTS", Syntax: "key item",
		Group: spec.Cuckoo, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(K) with K the number of sub-filters",
		Summary: "Reports whether an item may be in a cuckoo filter.",
	},
	Read: cmdExists, CountVisits: command.OneVisit,
}

func cmdExists(v *keyspace.View, args command.Args, w *resp.Writer) error {
	f, ok := lookup(v, args[1])
	w.Bool(ok && f.contains(f.entryOf(args[2])))
	return nil
}

var declMExists = command.Command{
	Command: spec.Command{
		Name: "CF.MEXISTS", Syntax: "key item [item ...]",
		Group: spec.Cuckoo, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(K*N) with K the number of sub-filters and N the number of items",
		Summary: "Reports for each item whether it may be in a cuckoo filter.",
	},
	Read: cmdMExists, CountVisits: sketch.ArgumentVisits,
}

func cmdMExists(v *keyspace.View, args command.Args, w *resp.Writer) error {
	f, ok := lookup(v, args[1])
	items := args[2:]
	if ok {
		if err := sketch.CheckWork(v, int64(len(items))*int64(2*f.Head.tables*f.Head.bucketSteps())); err != nil {
			return err
		}
	}
	w.Array(len(items))
	for _, item := range items {
		w.Bool(ok && !v.Exhausted() && f.contains(f.entryOf(item)))
	}
	return nil
}

var declCount = command.Command{
	Command: spec.Command{
		Name: "CF.COUNT", Syntax: "key item",
		Group: spec.Cuckoo, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(K) with K the number of sub-filters",
		Summary: "Returns an upper bound on the copies of an item in a cuckoo filter.",
	},
	Read: cmdCount, CountVisits: command.OneVisit,
}

func cmdCount(v *keyspace.View, args command.Args, w *resp.Writer) error {
	n := 0
	if f, ok := lookup(v, args[1]); ok {
		n = f.count(f.entryOf(args[2]))
	}
	w.Int(int64(n))
	return nil
}

var declInfo = command.Command{
	Command: spec.Command{
		Name: "CF.INFO", Syntax: "key",
		Group: spec.Cuckoo, Keys: sketch.ReadKey, Flags: spec.Fast, Categories: spec.CatFast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the parameters, size and number of items of a cuckoo filter.",
	},
	Read: cmdInfo, CountVisits: command.OneVisit,
}

func cmdInfo(v *keyspace.View, args command.Args, w *resp.Writer) error {
	const filterBytes, tableBytes = 40, 16 // in Redis
	f, err := sketch.Find[header](v, args[1], errNotFound)
	if err != nil {
		return err
	}
	h := &f.Head
	w.Map(8)
	sketch.WriteField(w, "Size", filterBytes+tableBytes*h.tables+h.DataLen())
	sketch.WriteField(w, "Number of buckets", h.buckets)
	sketch.WriteField(w, "Number of filters", h.tables)
	sketch.WriteField(w, "Number of items inserted", h.items)
	sketch.WriteField(w, "Number of items deleted", h.deletes)
	sketch.WriteField(w, "Bucket size", h.bucketSize)
	sketch.WriteField(w, "Expansion rate", h.expansion)
	sketch.WriteField(w, "Max iterations", h.maxEvictions)
	return nil
}

var declDebug = command.Command{
	Command: spec.Command{
		Name: "CF.DEBUG", Syntax: "key",
		Group: spec.Cuckoo, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Describes a cuckoo filter in one line.",
	},
	Read: cmdDebug, CountVisits: command.OneVisit,
}

func cmdDebug(v *keyspace.View, args command.Args, w *resp.Writer) error {
	f, err := sketch.Find[header](v, args[1], errNotFound)
	if err != nil {
		return err
	}
	h := &f.Head
	v.Spend(20)
	w.BulkString(fmt.Sprintf("bktsize:%d buckets:%d items:%d deletes:%d filters:%d max_iterations:%d expansion:%d",
		h.bucketSize, h.buckets, h.items, h.deletes, h.tables, h.maxEvictions, h.expansion))
	return nil
}
