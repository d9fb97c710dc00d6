package tdigest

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
	errNoKey    resp.Error = "ERR T-Digest: key does not exist"
	errKeyword  resp.Error = "ERR T-Digest: wrong keyword"
	errOverflow resp.Error = "ERR T-Digest: overflow detected"
)

const defaultCompression = 100

// parsePositive parses the compression or numkeys.
func parsePositive(arg []byte, name string) (int, error) {
	n, ok := decimal.ParseInt(arg)
	switch {
	case !ok:
		return 0, resp.Error("ERR T-Digest: error parsing " + name)
	case n <= 0:
		return 0, resp.Error("ERR T-Digest: " + name + " needs to be a positive integer")
	}
	return int(min(n, math.MaxInt32)), nil
}

var declCreate = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.CREATE", Syntax: "key [COMPRESSION compression]",
		Group: spec.TDigest, Keys: sketch.InsertKey, Flags: spec.DenyOOM, Categories: spec.CatFast,
		Since: "2.4.0", Cost: "O(1)",
		Summary: "Creates a t-digest, which estimates the quantiles of a series of numbers.",
	},
	Write: cmdCreate, Grows: sketch.Creates(parseCreate), Expands: sketch.Creates(parseCreate),
	Effects: command.AsVerbatim,
}

func cmdCreate(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	h, err := parseCreate(args)
	switch d, exists := sketch.Peek[header](&t.View, args[1]); {
	case len(args) != 2 && len(args) != 4:
		return err
	case d != nil:
		return resp.Error("ERR T-Digest: key already exists")
	case exists:
		return resp.ErrWrongType
	case err != nil:
		return err
	}
	return sketch.Create(t, args[1], h, w)
}

func parseCreate(args command.Args) (h header, err error) {
	switch {
	case len(args) == 2:
		return newHeader(defaultCompression), nil
	case len(args) != 4:
		return h, sketch.WrongArity(args)
	case sketch.Option(args[2:], "COMPRESSION") < 0:
		return h, errKeyword
	}
	compression, err := parsePositive(args[3], "compression parameter")
	if compression > maxCompression {
		err = resp.LimitError("ERR T-Digest: allocation failed")
	}
	return newHeader(compression), err
}

var declReset = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.RESET", Syntax: "key",
		Group: spec.TDigest, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.DenyOOM, Categories: spec.CatFast,
		Since: "2.4.0", Cost: "O(1)",
		Summary: "Removes all observations from a t-digest.",
	},
	Write:   cmdReset,
	Effects: command.AsVerbatim,
}

func cmdReset(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	d, err := sketch.Edit[header](t, args[1], errNoKey)
	if err != nil {
		return err
	}
	d.Head = newHeader(d.Head.compression)
	t.Changed(args[1])
	w.OK()
	return nil
}

var declAdd = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.ADD", Syntax: "key value [value ...]",
		Group: spec.TDigest, Keys: sketch.InsertKey, Flags: spec.DenyOOM,
		Since: "2.4.0", Cost: "O(N*log(C)) amortized, with N the number of values and C the compression",
		Summary: "Adds observations to a t-digest.",
	},
	Write:   cmdAdd,
	Effects: command.AsVerbatim,
}

func cmdAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	d, err := sketch.Edit[header](t, args[1], errNoKey)
	if err != nil {
		return err
	}
	values, err := parseAll(&t.View, args[2:], func(arg []byte) (float64, error) {
		x, err := cfloat.ParseDoubleOr(arg, "ERR T-Digest: error parsing val parameter")
		if err == nil && !finite(x) {
			err = resp.Error("ERR T-Digest: val parameter needs to be a finite number")
		}
		return x, err
	})
	if err != nil {
		return err
	}
	if int64(len(values)) > maxWeight-d.Head.weight() {
		return errOverflow
	}
	for _, x := range values {
		t.Spend((*digest)(d).add(centroid{x, 1}))
	}
	t.Changed(args[1])
	w.OK()
	return nil
}

// parseAll parses numbers, and charges for that.
func parseAll(v *keyspace.View, args command.Args, parse func([]byte) (float64, error)) (values []float64, err error) {
	command.SpendOnNumbers(v, args...)
	err = command.Prepay(v, 2*len(args))
	values = make([]float64, len(args))
	for i := 0; i < len(args) && err == nil; i++ {
		values[i], err = parse(args[i])
	}
	return values, err
}

var declMerge = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.MERGE", Syntax: "destination numkeys source [source ...] [COMPRESSION compression] [OVERRIDE]",
		Group: spec.TDigest, Flags: spec.DenyOOM,
		Keys: []spec.KeySpec{
			spec.KeyAt(1, spec.RW|spec.Update),
			{Flags: spec.RO | spec.Access, Index: 2, KeyCount: true, FirstKey: 1, Step: 1},
		},
		Since: "2.4.0", Cost: "O(N*C*log(C)) with N the number of sources and C the compression",
		Summary: "Adds the observations of t-digests to another, which is created if needed.",
	},
	Write: cmdMerge, Grows: mergeGrowth,
	Effects: command.AsVerbatim,
}

func cmdMerge(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	h, sources, err := parseMerge(args, func(key []byte) (*sketch.Value[header], error) {
		return sketch.Find[header](&t.View, key, errNoKey)
	})
	if err != nil {
		return err
	}
	if !t.Memory.Reserve(int(sketch.SizeOf(h))) {
		return resp.ErrWorkingMemory
	}
	result, total := sketch.New(h), int64(0)
	for _, source := range sources {
		if source.Head.weight() > maxWeight-result.Head.weight() {
			return errOverflow
		}
		steps := (*digest)(result).merge(source)
		if err := command.Prepay(&t.View, steps); err != nil {
			return err
		}
		total += int64(steps)
		if err := sketch.CheckWork(&t.View, total); err != nil {
			return err
		}
	}
	t.Set(args[1], result, 0) // Redis drops the deadline too
	w.OK()
	return nil
}

// merge adds the centroids of source, and returns the steps that it took.
func (d *digest) merge(source *sketch.Value[header]) (steps int) {
	if !d.Head.settled() {
		steps = d.compress()
	}
	_, list := source.Head.compressed(&source.Data)
	left := source.Head.weight()
	for _, c := range list {
		if c.weight = min(c.weight, left); c.weight > 0 { // a damaged array may have more weight than its header
			steps, left = steps+d.add(c), left-c.weight
		}
	}
	return steps + source.Head.compressSteps()
}

func mergeGrowth(v *keyspace.View, args command.Args) int64 {
	h, _, err := parseMerge(args, func(key []byte) (*sketch.Value[header], error) {
		if d, _ := sketch.Peek[header](v, key); d != nil {
			return d, nil
		}
		return nil, errNoKey
	})
	if err != nil {
		return 0
	}
	return sketch.SizeOf(h)
}

// parseMerge returns the header of the empty result, and the digests to add to it. Those include the destination, unless
// the call overrides it.
func parseMerge(args command.Args, find func(key []byte) (*sketch.Value[header], error)) (h header, sources []*sketch.Value[header], err error) {
	dest, err := find(args[1])
	if err != nil && err != errNoKey {
		return h, nil, err
	}
	n, err := parsePositive(args[2], "numkeys")
	if err != nil {
		return h, nil, err
	}
	if n > len(args)-3 {
		return h, nil, sketch.WrongArity(args)
	}
	compression, override, err := parseMergeOptions(args, args[3+n:])
	if err != nil {
		return h, nil, err
	}
	largest := 0
	if dest != nil && !override {
		if sources = append(sources, dest); compression == 0 {
			compression = dest.Head.compression
		}
	}
	for _, key := range args[3 : 3+n] {
		source, err := find(key)
		if err != nil {
			return h, nil, err
		}
		sources, largest = append(sources, source), max(largest, source.Head.compression)
	}
	if compression == 0 {
		compression = largest
	} else if compression > maxCompression {
		err = resp.LimitError("ERR T-Digest: allocation of destination digest failed")
	}
	return newHeader(compression), sources, err
}

// parseMergeOptions ignores unknown options next to a known one, as Redis does. compression is 0 if it is not given.
func parseMergeOptions(args, options command.Args) (compression int, override bool, err error) {
	override = sketch.Option(options, "OVERRIDE") >= 0
	switch i := sketch.Option(options, "COMPRESSION"); {
	case i >= 0 && i == len(options)-1:
		err = sketch.WrongArity(args)
	case i >= 0:
		compression, err = parsePositive(options[i+1], "compression parameter")
	case len(options) > 0 && !override:
		err = errKeyword
	}
	return compression, override, err
}
