package cuckoo

import (
	"fmt"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	errNotFound    resp.Error      = "ERR not found"
	errExists      resp.Error      = "ERR item exists"
	errBadCapacity resp.Error      = "Bad capacity"
	errTooLarge    resp.LimitError = "ERR Insufficient memory to create filter"
)

const maxCapacity = 1 << 30

// settings holds the cf-* settings.
type settings struct {
	stored
	capacity int64
	// closedAt is the number of tables from which a filter refuses insertions. One call may exceed it.
	closedAt int
}

var defaults = settings{stored{tables: 1, bucketSize: 2, maxEvictions: 20, expansion: 1}, 1024, 32}

func configure(s keyspace.Settings) any {
	bucketSize := s.Setting("cf-bucket-size")
	return settings{
		stored: stored{
			tables: 1, bucketSize: uint64(bucketSize),
			maxEvictions: uint64(s.Setting("cf-max-iterations")), expansion: uint64(s.Setting("cf-expansion-factor")),
		},
		capacity: max(s.Setting("cf-initial-size"), 2*bucketSize), closedAt: int(s.Setting("cf-max-expansions")),
	}
}

func configured(v *keyspace.View) settings { return v.Config(TypeID).(settings) }

// hasDefaults reports whether the settings have the values that a replica is assumed to have.
func hasDefaults(v *keyspace.View) bool { return configured(v) == defaults }

// withCapacity returns the header of an empty filter with the parameters in s.
func (s stored) withCapacity(capacity int64) (header, error) {
	s.buckets, s.expansion = ceilPowerOfTwo(uint64(capacity)/s.bucketSize), ceilPowerOfTwo(s.expansion)
	h, ok := s.header()
	if !ok {
		return h, errTooLarge
	}
	return h, nil
}

// ceilPowerOfTwo maps 0 to 0.
func ceilPowerOfTwo(n uint64) uint64 { return 1 << bits.Len64(n-1) }

// checkAbsent returns the error for creating a key that exists.
func checkAbsent(v *keyspace.View, key []byte) error {
	if f, exists := sketch.Peek[header](v, key); f != nil {
		return errExists
	} else if exists {
		return resp.ErrWrongType
	}
	return nil
}

var declReserve = command.Command{
	Command: spec.Command{
		Name: "CF.RESERVE", Syntax: "key capacity [BUCKETSIZE bucketsize] [MAXITERATIONS maxiterations] [EXPANSION expansion]",
		Group: spec.Cuckoo, Keys: sketch.InsertKey, Flags: spec.DenyOOM, Categories: spec.CatFast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Creates an empty cuckoo filter.",
	},
	Write: cmdReserve, Grows: sketch.CreatesIn(parseReserve), Expands: sketch.CreatesIn(parseReserve),
	Effects: sketch.AsReserve[header](loadChunk, hasDefaults),
}

func cmdReserve(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	h, err := parseReserve(&t.View, args)
	if err == nil || err == errTooLarge {
		if err := checkAbsent(&t.View, args[1]); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	return sketch.Create(t, args[1], h, w)
}

// parseReserve ignores unknown options and finds the others anywhere, as Redis does.
func parseReserve(v *keyspace.View, args command.Args) (h header, err error) {
	if len(args)%2 == 0 {
		return h, sketch.WrongArity(args)
	}
	capacity, ok := decimal.ParseInt(args[2])
	if !ok {
		return h, errBadCapacity
	}
	s := configured(v).stored
	for _, o := range []struct {
		name   string
		to     *uint64
		lo, hi int64
	}{{"MAXITERATIONS", &s.maxEvictions, 1, maxEvictions}, {"BUCKETSIZE", &s.bucketSize, 1, maxBucketSize}, {"EXPANSION", &s.expansion, 0, maxExpansion}} {
		i := sketch.Option(args, o.name)
		if i < 0 {
			continue
		}
		n, ok := decimal.ParseInt(args[min(i+1, len(args)-1)])
		if *o.to = uint64(n); !ok {
			return h, resp.Error("Couldn't parse " + o.name)
		} else if n < o.lo || n > o.hi {
			return h, resp.Error(fmt.Sprintf("%s: value must be in the range [%d, %d]", o.name, o.lo, o.hi))
		}
	}
	if capacity < 2*int64(s.bucketSize) || capacity > maxCapacity {
		return h, resp.Error("Capacity must be in the range [2 * BUCKETSIZE, 1073741824]")
	}
	return s.withCapacity(capacity)
}

const (
	addCost    = "O(K+I) with K the number of sub-filters and I the maximum of iterations"
	insertCost = "O(N*(K+I)) with N the number of items, K the number of sub-filters and I the maximum of iterations"

	insertSyntax = "key [CAPACITY capacity] [NOCREATE] ITEMS item [item ...]"
)

var declAdd = command.Command{
	Command: spec.Command{
		Name: "CF.ADD", Syntax: "key item",
		Group: spec.Cuckoo, Keys: sketch.InsertKey, Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: addCost,
		Summary: "Adds an item to a cuckoo filter, which is created if needed.",
	},
	Write: cmdAdd(false), Grows: addGrowth, Expands: configuredGrowth,
	Effects: asInsertion,
}

var declAddNX = command.Command{
	Command: spec.Command{
		Name: "CF.ADDNX", Syntax: "key item",
		Group: spec.Cuckoo, Keys: sketch.InsertKey, Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: addCost,
		Summary: "Adds an item to a cuckoo filter, unless it seems to be present.",
	},
	Write: cmdAdd(true), Grows: addGrowth, Expands: configuredGrowth,
	Effects: asInsertion,
}

var addGrowth = sketch.CreatesIn(func(v *keyspace.View, _ command.Args) (header, error) {
	return insertion{capacity: configured(v).capacity}.header(v)
})

// configuredGrowth implements Command.Expands. A filter with the default settings is too small to check.
func configuredGrowth(v *keyspace.View, args command.Args) int64 {
	if hasDefaults(v) {
		return 0
	}
	return addGrowth(v, args)
}

// asInsertion emits the whole filter if a replica with the default settings might refuse the insertion.
var asInsertion = command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
	f, _ := sketch.Peek[header](&t.View, args[1])
	if f != nil && f.Head.tables >= defaults.closedAt && configured(&t.View).closedAt > defaults.closedAt {
		command.EmitValues(t, args)
	} else {
		command.EmitVerbatim(t, args)
	}
}}

func cmdAdd(unique bool) func(*keyspace.Txn, command.Args, *resp.Writer) error {
	return func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		var buf [1]outcome
		results, err := insertion{key: args[1], items: args[2:], capacity: configured(&t.View).capacity, unique: unique}.run(t, buf[:0])
		switch {
		case err != nil:
			return err
		case results[0] == noSpace:
			return resp.Error("Filter is full")
		}
		w.Bool(results[0] == inserted)
		return nil
	}
}

var declInsert = command.Command{
	Command: spec.Command{
		Name: "CF.INSERT", Syntax: insertSyntax,
		Group: spec.Cuckoo, Keys: sketch.InsertKey, Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: insertCost,
		Summary: "Adds items to a cuckoo filter, which is created with the given capacity if needed.",
	},
	Write: cmdInsert(false), Grows: insertGrowth, Expands: insertGrowth,
	Effects: asInsertion,
}

var declInsertNX = command.Command{
	Command: spec.Command{
		Name: "CF.INSERTNX", Syntax: insertSyntax,
		Group: spec.Cuckoo, Keys: sketch.InsertKey, Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: insertCost,
		Summary: "Like CF.INSERT, but skips the items that seem to be present.",
	},
	Write: cmdInsert(true), Grows: insertGrowth, Expands: insertGrowth,
	Effects: asInsertion,
}

var insertGrowth = sketch.CreatesIn(func(v *keyspace.View, args command.Args) (header, error) {
	in, err := parseInsert(v, args)
	if err != nil {
		return header{}, err
	}
	return in.header(v)
})

func cmdInsert(unique bool) func(*keyspace.Txn, command.Args, *resp.Writer) error {
	return func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		in, err := parseInsert(&t.View, args)
		if err != nil {
			return err
		}
		in.unique = unique
		results, err := in.run(t, make([]outcome, 0, len(in.items)))
		if err != nil {
			return err
		}
		w.Array(len(results))
		for _, result := range results {
			if unique {
				w.Int(int64(result))
			} else {
				w.OnlyInProto(2).Int(int64(result))
				w.OnlyInProto(3).Bool(result == inserted)
			}
		}
		return nil
	}
}

func parseInsert(v *keyspace.View, args command.Args) (insertion, error) {
	in := insertion{key: args[1], capacity: configured(v).capacity}
	for rest := args[2:]; len(rest) > 0; rest = rest[1:] {
		switch first := sketch.Letter(rest[0], 0); {
		case first == 'n':
			in.noCreate = true
		case first != 'i' && first != 'c':
			return in, resp.Error("Unknown argument received")
		case len(rest) == 1:
		case first == 'i':
			in.items = rest[1:]
			return in, nil
		default:
			var ok bool
			if in.capacity, ok = decimal.ParseInt(rest[1]); !ok {
				return in, errBadCapacity
			}
			if rest = rest[1:]; in.capacity < 2*int64(configured(v).bucketSize) || in.capacity > maxCapacity {
				return in, resp.Error("Capacity must be in the range [cf-bucket-size * 2, 1073741824]")
			}
		}
	}
	return in, sketch.WrongArity(args)
}

// insertion is a call that adds items.
type insertion struct {
	key              []byte
	items            [][]byte
	capacity         int64
	noCreate, unique bool
}

// header returns the header of the filter to create.
func (in insertion) header(v *keyspace.View) (header, error) {
	if in.noCreate {
		return header{}, errNotFound
	}
	return configured(v).withCapacity(in.capacity)
}

// run adds the items, and appends their outcomes to results.
func (in insertion) run(t *keyspace.Txn, results []outcome) ([]outcome, error) {
	value, exists, err := keyspace.Edit[*sketch.Value[header]](t, in.key)
	if !exists && err == nil {
		var h header
		if h, err = in.header(&t.View); err == nil {
			value = sketch.New(h)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case value.Head.tables >= configured(&t.View).closedAt:
		return nil, resp.Error("Maximum expansions reached")
	}
	before := value.Head
	adder := inserter{filter: filter{Value: value, view: &t.View}}
	switch results, err = adder.addAll(in.items, in.unique, results); {
	case err != nil:
	case !exists:
		if e := t.Effects(); e != nil && !e.Hidden() && !hasDefaults(&t.View) {
			sketch.EmitHeader(t, loadChunk, in.key, before)
		}
		t.Set(in.key, value, 0)
	case value.Head.items != before.items:
		t.Changed(in.key)
	}
	return results, err
}

var declDel = command.Command{
	Command: spec.Command{
		Name: "CF.DEL", Syntax: "key item",
		Group: spec.Cuckoo, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(K) with K the number of sub-filters, and occasionally that of CF.COMPACT",
		Summary: "Removes one copy of an item from a cuckoo filter.",
	},
	Write:   cmdDel,
	Effects: command.AsVerbatim,
}

func cmdDel(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	value, exists, _ := keyspace.Edit[*sketch.Value[header]](t, args[1])
	if !exists {
		return resp.Error("Not found")
	}
	f := filter{Value: value, view: &t.View}
	removed := f.remove(f.entryOf(args[2]))
	if removed {
		t.Changed(args[1])
	}
	w.Bool(removed)
	return nil
}

var declCompact = command.Command{
	Command: spec.Command{
		Name: "CF.COMPACT", Syntax: "key",
		Group: spec.Cuckoo, Keys: spec.OneKey(spec.RW | spec.Update),
		Since: "1.0.0", Cost: "O(N*K) with N the size of the filter and K the number of sub-filters",
		Summary: "Moves the items of a cuckoo filter to its older sub-filters, and frees those that become empty.",
	},
	Write:   cmdCompact,
	Effects: command.AsVerbatim,
}

func cmdCompact(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	value, exists, _ := keyspace.Edit[*sketch.Value[header]](t, args[1])
	if !exists {
		return resp.Error("Cuckoo filter was not found")
	}
	(&filter{Value: value, view: &t.View}).compact(true)
	t.Changed(args[1])
	w.OK()
	return nil
}
