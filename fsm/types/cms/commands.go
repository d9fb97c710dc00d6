package cms

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	errNoKey      resp.Error      = "CMS: key does not exist"
	errDimensions resp.Error      = "CMS: invalid init arguments"
	errTooLarge   resp.LimitError = "CMS: Insufficient memory to create the key"
)

var declInitByDim = command.Command{
	Command: spec.Command{
		Name: "CMS.INITBYDIM", Syntax: "key width depth",
		Group: spec.CMS, Keys: sketch.InsertKey, Flags: spec.DenyOOM, Categories: spec.CatFast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Creates a count-min sketch with the given dimensions.",
	},
	Write: cmdInit(parseDimensions), Grows: sketch.Creates(parseDimensions), Expands: sketch.Creates(parseDimensions),
	Effects: command.AsVerbatim,
}

func parseDimensions(args command.Args) (header, error) {
	width, err := command.ParseIntMin(args[2], 1, "CMS: invalid width")
	if err != nil {
		return header{}, err
	}
	depth, err := command.ParseIntMin(args[3], 1, "CMS: invalid depth")
	if err != nil {
		return header{}, err
	}
	return withDimensions(width, depth)
}

func withDimensions(width, depth int64) (header, error) {
	h, ok := newHeader(uint64(width), uint64(depth), 0)
	switch {
	case depth < 1 || width > math.MaxInt64/depth:
		return h, errDimensions
	case !ok:
		return h, errTooLarge
	}
	return h, nil
}

var declInitByProb = command.Command{
	Command: spec.Command{
		Name: "CMS.INITBYPROB", Syntax: "key error probability",
		Group: spec.CMS, Keys: sketch.InsertKey, Flags: spec.DenyOOM, Categories: spec.CatFast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Creates a count-min sketch that exceeds the given error with the given probability.",
	},
	Write: cmdInit(parseTolerances), Grows: sketch.Creates(parseTolerances), Expands: sketch.Creates(parseTolerances),
	// The depth depends on the rounding of a logarithm.
	Effects: command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
		h, _ := parseTolerances(args)
		t.Effect("CMS.INITBYDIM", args[1], TypeID).Int(int64(h.width)).Int(int64(h.depth))
	}},
}

func parseTolerances(args command.Args) (header, error) {
	overestimate, err := cfloat.ParseDouble(args[2])
	if err != nil || overestimate <= 0 || overestimate >= 1 {
		return header{}, resp.Error("CMS: invalid overestimation value")
	}
	probability, err := cfloat.ParseDouble(args[3])
	if err != nil || probability <= 0 || probability >= 1 {
		return header{}, resp.Error("CMS: invalid prob value")
	}
	log := func(x float64) float32 { return float32(libm.Log10(float64(float32(x)))) } // Redis uses single precision
	width, depth := math.Ceil(2/overestimate), math.Ceil(float64(log(probability)/log(0.5)))
	if max(width, depth) >= math.MaxInt64 {
		return header{}, errDimensions
	}
	return withDimensions(int64(width), int64(depth))
}

func cmdInit(parse func(command.Args) (header, error)) func(*keyspace.Txn, command.Args, *resp.Writer) error {
	return func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		if t.Exists(args[1]) {
			return resp.Error("CMS: key already exists")
		}
		command.SpendOnNumbers(&t.View, args[2:]...)
		h, err := parse(args)
		if err != nil {
			return err
		}
		return sketch.Create(t, args[1], h, w)
	}
}

var declIncrBy = command.Command{
	Command: spec.Command{
		Name: "CMS.INCRBY", Syntax: "key item increment [item increment ...]",
		Group: spec.CMS, Keys: sketch.UpdateKey, Flags: spec.DenyOOM,
		Since: "2.0.0", Cost: "O(N*D) with N the number of items and D the depth",
		Summary: "Increases the counts of items in a count-min sketch.",
	},
	Write:   cmdIncrBy,
	Effects: command.AsVerbatim,
}

func cmdIncrBy(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	pairs := args[2:]
	if len(pairs)%2 != 0 {
		return sketch.WrongArity(args)
	}
	c, err := sketch.Edit[header](t, args[1], errNoKey)
	if err != nil {
		return err
	}
	for i := 1; i < len(pairs); i += 2 {
		if n, ok := decimal.ParseInt(pairs[i]); !ok {
			return resp.Error("CMS: Cannot parse number")
		} else if n < 0 {
			return resp.Error("CMS: Number cannot be negative")
		}
	}
	if err := c.Head.prepay(&t.View, pairs, 2); err != nil {
		return err
	}
	w.Array(len(pairs) / 2)
	for ; len(pairs) > 0; pairs = pairs[2:] {
		n, _ := decimal.ParseInt(pairs[1])
		if count := increment(c, pairs[0], uint64(n)); count == saturated {
			w.Error("CMS: INCRBY overflow")
		} else {
			w.Int(int64(count))
		}
	}
	t.Changed(args[1])
	return nil
}

var declQuery = command.Command{
	Command: spec.Command{
		Name: "CMS.QUERY", Syntax: "key item [item ...]",
		Group: spec.CMS, Keys: sketch.ReadKey,
		Since: "2.0.0", Cost: "O(N*D) with N the number of items and D the depth",
		Summary: "Returns upper bounds on the counts of items in a count-min sketch.",
	},
	Read: cmdQuery, CountVisits: queryVisits,
}

func queryVisits(_ *command.Command, v *keyspace.View, args command.Args) int {
	if c, _ := sketch.Peek[header](v, args[1]); c != nil {
		return len(args) * (1 + c.Head.depth/8)
	}
	return 0
}

func cmdQuery(v *keyspace.View, args command.Args, w *resp.Writer) error {
	c, err := sketch.Find[header](v, args[1], errNoKey)
	if err == nil {
		err = c.Head.prepay(v, args[2:], 1)
	}
	if err != nil {
		return err
	}
	w.Array(len(args) - 2)
	for _, item := range args[2:] {
		w.Int(int64(estimate(c, item)))
	}
	return nil
}

var declInfo = command.Command{
	Command: spec.Command{
		Name: "CMS.INFO", Syntax: "key",
		Group: spec.CMS, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Returns the dimensions and the total count of a count-min sketch.",
	},
	Read: cmdInfo, CountVisits: command.OneVisit,
}

func cmdInfo(v *keyspace.View, args command.Args, w *resp.Writer) error {
	c, err := sketch.Find[header](v, args[1], errNoKey)
	if err != nil {
		return err
	}
	w.Map(3)
	sketch.WriteField(w, "width", c.Head.width)
	sketch.WriteField(w, "depth", c.Head.depth)
	sketch.WriteField(w, "count", c.Head.total)
	return nil
}
