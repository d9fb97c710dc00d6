package bloom

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	errNotFound   resp.Error      = "ERR not found"
	errExists     resp.Error      = "ERR item exists"
	errFull       resp.Error      = "ERR non scaling filter is full"
	errTooLarge   resp.LimitError = "ERR Insufficient memory to create filter"
	errCannotGrow resp.LimitError = "ERR problem inserting into filter"
)

// Redis's defaults and limits.
const (
	defaultExpansion = 2
	maxErrorRate     = 0.25 // a larger rate is lowered to it
	maxCapacity      = 1 << 30
	maxExpansion     = 32768
)

// parameters describe a filter that a command may create.
type parameters struct {
	errorRate           float64
	capacity, expansion int64
	nonScaling          bool
	noCreate            bool
}

// configure returns the parameters from the bf-* settings.
func configure(s keyspace.Settings) any {
	expansion := s.Setting("bf-expansion-factor")
	return parameters{
		errorRate: math.Float64frombits(uint64(s.Setting("bf-error-rate"))), capacity: s.Setting("bf-initial-size"),
		expansion: expansion, nonScaling: expansion == 0,
	}
}

func configured(v *keyspace.View) parameters { return v.Config(TypeID).(parameters) }

// hasDefaults reports whether the settings have the values that a replica is assumed to have.
func hasDefaults(v *keyspace.View) bool {
	return configured(v) == parameters{errorRate: 0.01, capacity: 100, expansion: defaultExpansion}
}

func (p parameters) header(v *keyspace.View) (header, error) {
	h := header{options: exactSize | wideHashes, expansion: uint32(p.expansion)}
	rate := min(p.errorRate, maxErrorRate)
	if p.nonScaling || p.expansion == 0 {
		h.options |= nonScaling
	} else {
		rate /= 2 // the rates of all layers add up to the requested one
	}
	l, ok := newLayer(uint64(p.capacity), rate, h.options, sketch.LargeLimit(v))
	switch {
	case p.noCreate:
		return h, errNotFound
	case rate == 0:
		return h, resp.Error("ERR could not create filter")
	case !ok:
		return h, errTooLarge
	}
	h.layers = []layer{l}
	return h, nil
}

var declReserve = command.Command{
	Command: spec.Command{
		Name: "BF.RESERVE", Syntax: "key error_rate capacity [EXPANSION expansion] [NONSCALING]",
		Group: spec.Bloom, Keys: sketch.InsertKey, Flags: spec.DenyOOM, Categories: spec.CatFast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Creates an empty Bloom filter.",
	},
	Write: cmdReserve, Grows: reserveGrowth, Expands: reserveGrowth,
	Effects: sketch.AsReserve[header](loadChunk, hasDefaults),
}

var reserveGrowth = sketch.CreatesIn(func(v *keyspace.View, args command.Args) (header, error) {
	p, err := parseReserve(v, args)
	if err != nil {
		return header{}, err
	}
	return p.header(v)
})

func cmdReserve(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	command.SpendOnNumbers(&t.View, args[2])
	p, err := parseReserve(&t.View, args)
	if err != nil {
		return err
	}
	if f, exists := sketch.Peek[header](&t.View, args[1]); f != nil {
		return errExists
	} else if exists {
		return resp.ErrWrongType
	}
	t.Spend(layerSteps)
	h, err := p.header(&t.View)
	if err != nil {
		return err
	}
	return sketch.Create(t, args[1], h, w)
}

// parseReserve ignores unknown options and finds the others anywhere, as Redis does.
func parseReserve(v *keyspace.View, args command.Args) (p parameters, err error) {
	if p = configured(v); len(args) > 7 {
		return p, sketch.WrongArity(args)
	}
	if p.errorRate, err = cfloat.ParseDoubleOr(args[2], "ERR bad error rate"); err != nil {
		return p, err
	}
	var ok bool
	switch p.capacity, ok = decimal.ParseInt(args[3]); {
	case p.errorRate <= 0 || p.errorRate >= 1:
		return p, resp.Error("ERR error rate must be in the range (0.000000, 1.000000)")
	case !ok:
		return p, resp.Error("ERR bad capacity")
	case p.capacity < 1 || p.capacity > maxCapacity:
		return p, resp.Error("ERR capacity must be in the range [1, 1073741824]")
	}
	p.nonScaling = p.nonScaling || sketch.Option(args, "NONSCALING") >= 0
	i := sketch.Option(args, "EXPANSION")
	if i < 0 {
		return p, nil
	}
	if i == len(args)-1 {
		return p, resp.Error("ERR no expansion")
	}
	switch p.expansion, ok = decimal.ParseInt(args[i+1]); {
	case !ok:
		return p, resp.Error("ERR bad expansion")
	case p.expansion != 0 && p.nonScaling:
		return p, resp.Error("Nonscaling filters cannot expand")
	case p.expansion < 0 || p.expansion > maxExpansion:
		return p, resp.Error("ERR expansion must be in the range [0, 32768]")
	}
	return p, nil
}

var declAdd = command.Command{
	Command: spec.Command{
		Name: "BF.ADD", Syntax: "key item",
		Group: spec.Bloom, Keys: sketch.InsertKey, Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: "O(K) with K the number of hash functions",
		Summary: "Adds an item to a Bloom filter, which is created if needed.",
	},
	Write: cmdAdd, Grows: addGrowth, Expands: addGrowth,
	Effects: command.AsVerbatim,
}

func cmdAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	var buf [1]bool
	added, err := insertion{configured(&t.View), args[1], args[2:]}.run(t, buf[:0])
	switch {
	case err != nil:
		return err
	case len(added) == 0:
		return errFull
	}
	w.Bool(added[0])
	return nil
}

func addGrowth(v *keyspace.View, args command.Args) int64 {
	return insertion{configured(v), args[1], args[2:]}.growth(v)
}

var declMAdd = command.Command{
	Command: spec.Command{
		Name: "BF.MADD", Syntax: "key item [item ...]",
		Group: spec.Bloom, Keys: sketch.InsertKey, Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: "O(K*N) with K the number of hash functions and N the number of items",
		Summary: "Adds items to a Bloom filter, which is created if needed.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return insertion{configured(&t.View), args[1], args[2:]}.reply(t, w)
	},
	Grows: addGrowth, Expands: addGrowth,
	Effects: command.AsVerbatim,
}

var declInsert = command.Command{
	Command: spec.Command{
		Name:   "BF.INSERT",
		Syntax: "key [CAPACITY capacity] [ERROR error_rate] [EXPANSION expansion] [NOCREATE] [NONSCALING] ITEMS item [item ...]",
		Group:  spec.Bloom, Keys: sketch.InsertKey, Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: "O(K*N) with K the number of hash functions and N the number of items",
		Summary: "Adds items to a Bloom filter, which is created with the given parameters if needed.",
	},
	Write: cmdInsert, Grows: insertGrowth, Expands: insertGrowth,
	Effects: command.AsVerbatim,
}

func cmdInsert(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	in, err := parseInsert(&t.View, args)
	if err != nil {
		return err
	}
	return in.reply(t, w)
}

func insertGrowth(v *keyspace.View, args command.Args) int64 {
	in, err := parseInsert(v, args)
	if err != nil {
		return 0
	}
	return in.growth(v)
}

func parseInsert(v *keyspace.View, args command.Args) (in insertion, err error) {
	in = insertion{parameters: configured(v), key: args[1]}
	for rest := args[2:]; len(rest) > 0 && err == nil; rest = rest[1:] {
		switch first := sketch.Letter(rest[0], 0); {
		case first == 'n' && sketch.Letter(rest[0], 2) == 'c':
			in.noCreate = true
		case first == 'n':
			in.nonScaling = true
		case first != 'i' && first != 'c' && first != 'e':
			err = resp.Error("Unknown argument received")
		case len(rest) == 1:
			err = sketch.WrongArity(args)
		case first == 'i':
			in.items = rest[1:]
			return in, nil
		default:
			command.SpendOnNumbers(v, rest[1])
			err, rest = in.set(rest[0], rest[1]), rest[1:]
		}
	}
	if err == nil {
		err = sketch.WrongArity(args)
	}
	return in, err
}

// set applies the option CAPACITY, ERROR or EXPANSION.
func (p *parameters) set(option, value []byte) (err error) {
	n, ok := decimal.ParseInt(value)
	switch {
	case sketch.Letter(option, 0) == 'c':
		if p.capacity = n; !ok || n < 1 || n > maxCapacity {
			return resp.Error("Bad capacity")
		}
	case sketch.Letter(option, 1) == 'r':
		if p.errorRate, err = cfloat.ParseDouble(value); err != nil || p.errorRate <= 0 || p.errorRate >= 1 {
			return resp.Error("Bad error rate")
		}
	default:
		if p.expansion = n; !ok || n < 0 || n > maxExpansion {
			return resp.Error("Bad expansion")
		}
	}
	return nil
}

// insertion is a call that adds items.
type insertion struct {
	parameters
	key   []byte
	items [][]byte
}

// create returns the header of the filter to create, and the largest that the items can turn it into.
func (in insertion) create(v *keyspace.View) (first, last header, err error) {
	v.Spend(layerSteps)
	if first, err = in.header(v); err == nil {
		last, err = first.plan(v, len(in.items), len(in.items))
	}
	return first, last, err
}

// growth implements Command.Grows and Command.Expands.
func (in insertion) growth(v *keyspace.View) int64 {
	switch value, exists := sketch.Peek[header](v, in.key); {
	case value != nil:
		if h, err := (*filter)(value).after(v, in.items); err == nil && len(h.layers) > len(value.Head.layers) {
			return sketch.SizeOf(h) - int64(value.Size())
		}
	case !exists:
		if _, h, err := in.create(v); err == nil {
			return sketch.SizeOf(h)
		}
	}
	return 0
}

// run adds the items, and appends to added whether each was new. It stops at an item that does not fit in a
// non-scaling filter.
func (in insertion) run(t *keyspace.Txn, added []bool) ([]bool, error) {
	value, exists, err := keyspace.Edit[*sketch.Value[header]](t, in.key)
	if exists {
		_, err = (*filter)(value).after(&t.View, in.items)
	} else if err == nil {
		var h header
		if h, _, err = in.create(&t.View); err == nil {
			if e := t.Effects(); e != nil && !e.Hidden() && !hasDefaults(&t.View) {
				sketch.EmitHeader(t, loadChunk, in.key, h)
			}
			value = sketch.New(h)
		}
	}
	if err != nil {
		return nil, err
	}
	f, changed := (*filter)(value), false
	for _, item := range in.items {
		p := f.probeOf(&t.View, item)
		isNew := !f.contains(&t.View, p)
		if isNew && !f.add(&t.View, p) || t.Exhausted() {
			break
		}
		added, changed = append(added, isNew), changed || isNew
	}
	if !exists {
		t.Set(in.key, value, 0)
	} else if changed || t.Exhausted() {
		t.Changed(in.key)
	}
	return added, nil
}

// reply runs the insertion, and writes an array that ends with an error if the filter became full.
func (in insertion) reply(t *keyspace.Txn, w *resp.Writer) error {
	added, err := in.run(t, make([]bool, 0, len(in.items)))
	if err != nil {
		return err
	}
	full := len(added) < len(in.items)
	w.Array(len(added) + command.BoolInt(full))
	for _, isNew := range added {
		w.Bool(isNew)
	}
	if full {
		w.Error(errFull)
	}
	return nil
}
