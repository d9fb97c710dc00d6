package cms

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var declMerge = command.Command{
	Command: spec.Command{
		Name: "CMS.MERGE", Syntax: "destination numkeys source [source ...] [WEIGHTS weight [weight ...]]",
		Group: spec.CMS, Flags: spec.DenyOOM,
		Keys: []spec.KeySpec{
			spec.KeyAt(1, spec.RW|spec.Update),
			{Flags: spec.RO | spec.Access, Index: 2, KeyCount: true, FirstKey: 1, Step: 1},
		},
		Since: "2.0.0", Cost: "O(N*S) with N the number of sources and S their size",
		Summary: "Sets a count-min sketch to the weighted sum of others.",
	},
	Write:   cmdMerge,
	Effects: command.AsVerbatim,
}

const errOverflow resp.Error = "CMS: MERGE overflow"

// term is a source of CMS.MERGE.
type term struct {
	*counters
	weight int64
}

func cmdMerge(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	dest, err := sketch.Edit[header](t, args[1], errNoKey)
	if err != nil {
		return err
	}
	terms, err := parseTerms(&t.View, args, dest.Head)
	if err != nil {
		return err
	}
	steps := int64(len(terms)+1) * int64(1+dest.Data.Len()/16)
	if err := sketch.CheckWork(&t.View, steps); err != nil {
		return err
	}
	if err := command.Prepay(&t.View, int(steps)); err != nil {
		return err
	}
	total, ok := int64(0), true
	for i := 0; i < len(terms) && ok; i++ {
		total, ok = addProduct(total, terms[i].Head.total, terms[i].weight)
	}
	// The first pass only checks, so that an overflow changes nothing.
	if !ok || total < 0 || !sumPages(terms, func(int, []byte) {}) {
		return errOverflow
	}
	sumPages(terms, dest.Data.Write)
	dest.Head.total = uint64(total)
	t.Changed(args[1])
	w.OK()
	return nil
}

func parseTerms(v *keyspace.View, args command.Args, dest header) ([]term, error) {
	n, ok := decimal.ParseInt(args[2])
	rest := args[3:]
	at := sketch.Option(rest, "WEIGHTS")
	switch {
	case !ok:
		return nil, resp.Error("CMS: invalid numkeys")
	case n <= 0:
		return nil, resp.Error("CMS: Number of keys must be positive")
	case at < 0 && n != int64(len(rest)):
		return nil, resp.Error("CMS: wrong number of keys")
	case at >= 0 && (n != int64(at) || len(rest) != 2*at+1):
		return nil, resp.Error("CMS: wrong number of keys/weights")
	}
	terms := make([]term, n)
	for i := range terms {
		weight := int64(1)
		if at >= 0 {
			if weight, ok = decimal.ParseInt(rest[at+1+i]); !ok {
				return nil, resp.Error("CMS: invalid weight value")
			}
		}
		c, err := sketch.Find[header](v, rest[i], errNoKey)
		if err != nil {
			return nil, err
		}
		if c.Head.width != dest.width || c.Head.depth != dest.depth {
			return nil, resp.Error("CMS: width/depth is not equal")
		}
		terms[i] = term{c, weight}
	}
	return terms, nil
}

// sumPages calls fn with each page of the weighted sum of terms. It reports false if a counter is out of range. It
// does not read a page again, so fn may overwrite that page of a term.
func sumPages(terms []term, fn func(offset int, page []byte)) bool {
	size := terms[0].Data.Len()
	sums, page := make([]int64, min(size, paged.PageSize)/counterLen), make([]byte, 0, min(size, paged.PageSize))
	for from := 0; from < size; from += paged.PageSize {
		to := min(from+paged.PageSize, size)
		sums, page = sums[:(to-from)/counterLen], page[:0]
		clear(sums)
		for _, t := range terms {
			for _, span := range t.Data.Spans(from, to) {
				if !accumulate(sums, span, t.weight) {
					return false
				}
			}
		}
		for _, sum := range sums {
			if sum < 0 || sum > saturated {
				return false
			}
			page = binary.LittleEndian.AppendUint32(page, uint32(sum))
		}
		fn(from, page)
	}
	return true
}

// accumulate adds the weighted counters of a page to sums. It reports false on overflow.
func accumulate(sums []int64, page []byte, weight int64) (ok bool) {
	for i := range sums {
		if sums[i], ok = addProduct(sums[i], uint64(binary.LittleEndian.Uint32(page[counterLen*i:])), weight); !ok {
			return false
		}
	}
	return true
}

// addProduct returns sum + n*weight. ok is false if the product or the result overflows.
func addProduct(sum int64, n uint64, weight int64) (result int64, ok bool) {
	magnitude, limit := uint64(weight), uint64(math.MaxInt64)
	if weight < 0 {
		magnitude, limit = -magnitude, limit+1
	}
	high, low := bits.Mul64(n, magnitude)
	product := int64(n) * weight
	result = sum + product
	return result, high == 0 && low <= limit && (result < sum) == (product < 0)
}
