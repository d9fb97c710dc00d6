package tdigest

import (
	"math"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

const queryCost = "O((C+N)*log(C)) with C the compression and N the number of arguments"

type handler = func(*keyspace.View, command.Args, *resp.Writer) error

var declMin = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.MIN", Syntax: "key",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: "O(1)",
		Summary: "Returns the smallest observation of a t-digest.",
	},
	Read: extreme(func(h header) float64 { return h.min }), CountVisits: command.OneVisit,
}

var declMax = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.MAX", Syntax: "key",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: "O(1)",
		Summary: "Returns the largest observation of a t-digest.",
	},
	Read: extreme(func(h header) float64 { return h.max }), CountVisits: command.OneVisit,
}

func extreme(of func(header) float64) handler {
	return func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		d, err := sketch.Find[header](v, args[1], errNoKey)
		switch {
		case err != nil:
			return err
		case d.Head.weight() == 0:
			w.Double(math.NaN())
		default:
			w.Double(of(d.Head))
		}
		return nil
	}
}

var declQuantile = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.QUANTILE", Syntax: "key quantile [quantile ...]",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: queryCost,
		Summary: "Estimates the values below which the given shares of the observations lie.",
	},
	Read: query(parseQuantile, answerDouble((*distribution).quantile)), CountVisits: queryVisits,
}

func parseQuantile(arg []byte) (float64, error) {
	q, err := cfloat.ParseDoubleOr(arg, "ERR T-Digest: error parsing quantile")
	if err == nil && (q < 0 || q > 1) {
		err = resp.Error("ERR T-Digest: quantile should be in [0,1]")
	}
	return q, err
}

var declCDF = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.CDF", Syntax: "key value [value ...]",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: queryCost,
		Summary: "Estimates the shares of the observations that lie below the given values.",
	},
	Read: query(parseOr("ERR T-Digest: error parsing cdf"), answerDouble((*distribution).cdf)), CountVisits: queryVisits,
}

func parseOr(errInvalid resp.Error) func([]byte) (float64, error) {
	return func(arg []byte) (float64, error) { return cfloat.ParseDoubleOr(arg, errInvalid) }
}

var declRank = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.RANK", Syntax: "key value [value ...]",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: queryCost,
		Summary: "Estimates how many observations lie below the given values.",
	},
	Read: cmdRank(false), CountVisits: queryVisits,
}

var declRevRank = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.REVRANK", Syntax: "key value [value ...]",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: queryCost,
		Summary: "Estimates how many observations lie above the given values.",
	},
	Read: cmdRank(true), CountVisits: queryVisits,
}

func cmdRank(reverse bool) handler {
	return query(parseOr("ERR T-Digest: error parsing value"), func(d *distribution, x float64, w *resp.Writer) {
		if len(d.points) == 0 {
			w.Int(-2)
		} else {
			w.Int(d.rank(x, reverse))
		}
	})
}

var declByRank = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.BYRANK", Syntax: "key rank [rank ...]",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: queryCost,
		Summary: "Estimates the observations with the given ranks, counted from the smallest.",
	},
	Read: cmdByRank(false), CountVisits: queryVisits,
}

var declByRevRank = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.BYREVRANK", Syntax: "key rank [rank ...]",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: queryCost,
		Summary: "Estimates the observations with the given ranks, counted from the largest.",
	},
	Read: cmdByRank(true), CountVisits: queryVisits,
}

func cmdByRank(reverse bool) handler {
	return query(parseRank, answerDouble(func(d *distribution, rank float64) float64 { return d.byRank(rank, reverse) }))
}

func parseRank(arg []byte) (float64, error) {
	switch n, ok := decimal.ParseInt(arg); {
	case !ok:
		return 0, resp.Error("ERR T-Digest: error parsing rank")
	case n < 0:
		return 0, resp.Error("ERR T-Digest: rank needs to be non negative")
	default:
		return float64(n), nil
	}
}

// query returns a handler that parses each argument after the key, and answers it.
func query(parse func([]byte) (float64, error), answer func(*distribution, float64, *resp.Writer)) handler {
	return func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		value, err := sketch.Find[header](v, args[1], errNoKey)
		if err != nil {
			return err
		}
		inputs, err := parseAll(v, args[2:], parse)
		if err != nil {
			return err
		}
		d, err := distributionOf(v, value, len(inputs))
		if err != nil {
			return err
		}
		w.Array(len(inputs))
		for _, x := range inputs {
			answer(&d, x, w)
		}
		return nil
	}
}

func answerDouble(fn func(*distribution, float64) float64) func(*distribution, float64, *resp.Writer) {
	return func(d *distribution, x float64, w *resp.Writer) {
		if len(d.points) == 0 {
			w.Double(math.NaN())
		} else {
			w.Double(fn(d, x))
		}
	}
}

// distributionOf charges for a distribution and the given number of queries, and returns it.
func distributionOf(v *keyspace.View, value *sketch.Value[header], queries int) (distribution, error) {
	h := value.Head
	if !v.Memory.Reserve(h.centroids() * (centroidLen + pointBytes)) {
		return distribution{}, resp.ErrWorkingMemory
	}
	if err := command.Prepay(v, h.compressSteps()+queries*bits.Len(uint(h.compression))); err != nil {
		return distribution{}, err
	}
	return h.distribution(&value.Data), nil
}

func queryVisits(_ *command.Command, v *keyspace.View, args command.Args) int {
	if d, _ := sketch.Peek[header](v, args[1]); d != nil {
		return d.Head.centroids() + len(args)
	}
	return 0
}

var declTrimmedMean = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.TRIMMED_MEAN", Syntax: "key low_cut_quantile high_cut_quantile",
		Group: spec.TDigest, Keys: sketch.ReadKey,
		Since: "2.4.0", Cost: "O(C*log(C)) with C the compression",
		Summary: "Estimates the mean of the observations between two quantiles.",
	},
	Read: cmdTrimmedMean, CountVisits: queryVisits,
}

func cmdTrimmedMean(v *keyspace.View, args command.Args, w *resp.Writer) error {
	value, err := sketch.Find[header](v, args[1], errNoKey)
	if err != nil {
		return err
	}
	command.SpendOnNumbers(v, args[2:]...)
	low, err := cfloat.ParseDoubleOr(args[2], "ERR T-Digest: error parsing low_cut_percentile")
	if err != nil {
		return err
	}
	high, err := cfloat.ParseDoubleOr(args[3], "ERR T-Digest: error parsing high_cut_percentile")
	switch {
	case err != nil:
		return err
	case min(low, high) < 0 || max(low, high) > 1:
		return resp.Error("ERR T-Digest: low_cut_percentile and high_cut_percentile should be in [0,1]")
	case low >= high:
		return resp.Error("ERR T-Digest: low_cut_percentile should be lower than high_cut_percentile")
	}
	d, err := distributionOf(v, value, 1)
	if err == nil {
		answerDouble(func(d *distribution, low float64) float64 { return d.trimmedMean(low, high) })(&d, low, w)
	}
	return err
}

var declInfo = command.Command{
	Command: spec.Command{
		Name: "TDIGEST.INFO", Syntax: "key",
		Group: spec.TDigest, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.4.0", Cost: "O(1)",
		Summary: "Returns the compression, size and number of observations of a t-digest.",
	},
	Read: cmdInfo, CountVisits: command.OneVisit,
}

func cmdInfo(v *keyspace.View, args command.Args, w *resp.Writer) error {
	const headerBytes = 80 // in Redis
	d, err := sketch.Find[header](v, args[1], errNoKey)
	if err != nil {
		return err
	}
	h := d.Head
	w.Map(9)
	sketch.WriteField(w, "Compression", h.compression)
	sketch.WriteField(w, "Capacity", h.capacity())
	sketch.WriteField(w, "Merged nodes", h.merged)
	sketch.WriteField(w, "Unmerged nodes", h.unmerged)
	sketch.WriteField(w, "Merged weight", h.mergedWeight)
	sketch.WriteField(w, "Unmerged weight", h.unmergedWeight)
	sketch.WriteField(w, "Observations", h.weight())
	sketch.WriteField(w, "Total compressions", h.compressions)
	sketch.WriteField(w, "Memory usage", headerBytes+h.DataLen())
	return nil
}
