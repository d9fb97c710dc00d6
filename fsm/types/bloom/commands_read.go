package bloom

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declExists = command.Command{
	Command: spec.Command{
		Name: "BF.EXISTS", Syntax: "key item",
		Group: spec.Bloom, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(K) with K the number of hash functions",
		Summary: "Reports whether an item may have been added to a Bloom filter.",
	},
	Read: cmdExists, CountVisits: command.OneVisit,
}

func cmdExists(v *keyspace.View, args command.Args, w *resp.Writer) error {
	f := findOrNil(v, args[1])
	w.Bool(f != nil && f.contains(v, f.probeOf(v, args[2])))
	return nil
}

// findOrNil treats a key of another type as absent, as Redis does for lookups.
func findOrNil(v *keyspace.View, key []byte) *filter {
	f, _, _ := keyspace.Find[*sketch.Value[header]](v, key)
	return (*filter)(f)
}

var declMExists = command.Command{
	Command: spec.Command{
		Name: "BF.MEXISTS", Syntax: "key item [item ...]",
		Group: spec.Bloom, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(K*N) with K the number of hash functions and N the number of items",
		Summary: "Reports for each item whether it may have been added to a Bloom filter.",
	},
	Read: cmdMExists, CountVisits: sketch.ArgumentVisits,
}

func cmdMExists(v *keyspace.View, args command.Args, w *resp.Writer) error {
	f, items := findOrNil(v, args[1]), args[2:]
	if f != nil {
		if err := f.Head.checkWork(v, len(items)); err != nil {
			return err
		}
	}
	w.Array(len(items))
	for _, item := range items {
		w.Bool(f != nil && !v.Exhausted() && f.contains(v, f.probeOf(v, item)))
	}
	return nil
}

var declCard = command.Command{
	Command: spec.Command{
		Name: "BF.CARD", Syntax: "key",
		Group: spec.Bloom, Keys: sketch.ReadKey, Flags: spec.Fast, Categories: spec.CatFast,
		Since: "2.4.4", Cost: "O(1)",
		Summary: "Returns how many items a Bloom filter has accepted as new.",
	},
	Read: cmdCard, CountVisits: command.OneVisit,
}

func cmdCard(v *keyspace.View, args command.Args, w *resp.Writer) error {
	f, err := sketch.Find[header](v, args[1], nil)
	if f == nil {
		w.Int(0)
		return err
	}
	v.Spend(len(f.Head.layers) / 8)
	w.Int(int64(f.Head.count()))
	return nil
}

var declInfo = command.Command{
	Command: spec.Command{
		Name: "BF.INFO", Syntax: "key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]",
		Group: spec.Bloom, Keys: sketch.ReadKey, Flags: spec.Fast, Categories: spec.CatFast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the capacity, size and number of items of a Bloom filter.",
	},
	Read: cmdInfo, CountVisits: command.OneVisit,
}

// infoField is an entry of the reply to BF.INFO.
type infoField struct {
	option, name string
	value        int64 // -1 in the last field stands for null
}

func cmdInfo(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if len(args) > 3 {
		return sketch.WrongArity(args)
	}
	f, err := sketch.Find[header](v, args[1], errNotFound)
	if err != nil {
		return err
	}
	v.Spend(10 + len(f.Head.layers)/4)
	fields := f.Head.info()
	if len(args) == 2 {
		w.Map(len(fields))
		for _, field := range fields {
			w.Simple(field.name)
			field.writeValue(w)
		}
		return nil
	}
	i := slices.IndexFunc(fields, func(field infoField) bool { return sketch.Option(args[2:], field.option) == 0 })
	if i < 0 {
		return resp.Error("Invalid information value")
	}
	w.OnlyInProto(2).Array(1)
	w.OnlyInProto(3).Map(1)
	w.OnlyInProto(3).Simple(fields[i].name)
	fields[i].writeValue(w)
	return nil
}

func (h header) info() []infoField {
	const chainBytes, layerBytes = 32, 64 // in Redis
	capacity, expansion := uint64(0), int64(h.expansion)
	for i := range h.layers {
		capacity += h.layers[i].capacity
	}
	if h.options&nonScaling != 0 {
		expansion = -1
	}
	return []infoField{
		{"CAPACITY", "Capacity", int64(capacity)},
		{"SIZE", "Size", int64(chainBytes + layerBytes*len(h.layers) + h.DataLen())},
		{"FILTERS", "Number of filters", int64(len(h.layers))},
		{"ITEMS", "Number of items inserted", int64(h.count())},
		{"EXPANSION", "Expansion rate", expansion},
	}
}

func (f infoField) writeValue(w *resp.Writer) {
	if f.option == "EXPANSION" && f.value < 0 {
		w.Null()
	} else {
		w.Int(f.value)
	}
}

var declDebug = command.Command{
	Command: spec.Command{
		Name: "BF.DEBUG", Syntax: "key",
		Group: spec.Bloom, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the number of sub-filters",
		Summary: "Describes each sub-filter of a Bloom filter.",
	},
	Read: cmdDebug, CountVisits: command.OneVisit,
}

func cmdDebug(v *keyspace.View, args command.Args, w *resp.Writer) error {
	f, err := sketch.Find[header](v, args[1], errNotFound)
	if err != nil {
		return err
	}
	width := 32 << command.BoolInt(f.Head.options&wideHashes != 0)
	v.Spend(30 * len(f.Head.layers))
	w.Array(1 + len(f.Head.layers))
	w.BulkString(fmt.Sprintf("size:%d", f.Head.count()))
	for _, l := range f.Head.layers {
		w.BulkString(fmt.Sprintf("bytes:%d bits:%d hashes:%d hashwidth:%d capacity:%d size:%d ratio:%.6g",
			l.bytes, l.bits(), l.hashes, width, l.capacity, l.count, l.errorRate))
	}
	return nil
}
