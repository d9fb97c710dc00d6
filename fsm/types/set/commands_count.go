package set

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/hll"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declSDiffCard = command.Command{
	Command: spec.Command{
		Name: "SDIFFCARD", Syntax: "numkeys key [key ...] [LIMIT limit]",
		Group: spec.SetGroup, Keys: command.CountedKeys(1, spec.RO|spec.Access),
		Since: "8.10.0", Cost: setUnionCost,
		Summary: "Counts the members of the first set that are in none of the others.",
	},
	From:        feature.Redis810,
	Read:        cmdSDiffCard,
	CountVisits: command.DiffVisits,
}

func cmdSDiffCard(v *keyspace.View, args command.Args, w *resp.Writer) error {
	c, err := parseCount(v, args, false)
	if err != nil {
		return err
	}
	if prefersRemovals(c.sets) {
		result := New(v.ScratchWorkspace())
		removeMembers(c.sets, result, v)
		w.Int(min(int64(result.Len()), c.limit))
		return nil
	}
	n := int64(0)
	eachDifferent(v, c.sets, func([]byte) bool {
		n++
		return command.ChargeVisit(v) && n < c.limit
	})
	w.Int(n)
	return nil
}

var declSInterCard = command.Command{
	Command: spec.Command{
		Name: "SINTERCARD", Syntax: "numkeys key [key ...] [LIMIT limit]",
		Group: spec.SetGroup, Keys: command.CountedKeys(1, spec.RO|spec.Access),
		Since: "7.0.0", Cost: setInterCost,
		Summary: "Counts the members that several sets have in common.",
	},
	Read:        cmdSInterCard,
	LegacySteps: command.LegacyInter,
	CountVisits: command.InterVisits,
}

func cmdSInterCard(v *keyspace.View, args command.Args, w *resp.Writer) error {
	c, err := parseCount(v, args, false)
	if err != nil {
		return err
	}
	n := int64(0)
	intersect(v, c.sets, func([]byte) bool {
		n++
		return n < c.limit
	})
	w.Int(n)
	return nil
}

var declSUnionCard = command.Command{
	Command: spec.Command{
		Name: "SUNIONCARD", Syntax: "numkeys key [key ...] [APPROX] [LIMIT limit]",
		Group: spec.SetGroup, Keys: command.CountedKeys(1, spec.RO|spec.Access),
		Since: "8.10.0", Cost: setUnionCost,
		Summary: "Counts the members of the union of several sets. APPROX estimates the count in constant memory.",
	},
	From: feature.Redis810,
	Read: cmdSUnionCard,
}

func cmdSUnionCard(v *keyspace.View, args command.Args, w *resp.Writer) error {
	c, err := parseCount(v, args, true)
	if err != nil {
		return err
	}
	if c.approx {
		w.Int(min(c.estimateUnion(v), c.limit))
		return nil
	}
	result := New(v.ScratchWorkspace())
	eachOfAll(c.sets, func(member []byte) bool { return collect(v, result, member) && int64(result.Len()) < c.limit })
	w.Int(int64(result.Len()))
	return nil
}

// countRequest is a call of SDIFFCARD, SINTERCARD or SUNIONCARD.
type countRequest struct {
	sets   []*Set // nil for a missing key
	limit  int64  // positive
	approx bool
}

// parseCount parses a call and looks up its sets.
func parseCount(v *keyspace.View, args command.Args, allowsApprox bool) (c countRequest, err error) {
	numKeys, err := command.ParseIntMin(args[1], 1, resp.ErrNumKeys)
	if err != nil {
		return c, err
	}
	if numKeys > int64(len(args)-2) {
		return c, resp.ErrTooManyKeys
	}
	for rest := args[2+numKeys:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case allowsApprox && command.Is(rest[0], "APPROX"):
			c.approx = true
		case len(rest) > 1 && command.Is(rest[0], "LIMIT"):
			rest = rest[1:]
			if c.limit, err = command.ParseIntMin(rest[0], 0, resp.ErrLimitNegative); err != nil {
				return c, err
			}
		default:
			return c, resp.ErrSyntax
		}
	}
	if c.limit == 0 {
		c.limit = math.MaxInt64
	}
	c.sets, err = lookUpSets(v.Get, args[2:2+numKeys])
	return c, err
}

const (
	estimateSteps = 1000 // the cost of reading all registers of a HyperLogLog
	estimateEvery = 4096 // the number of members between two comparisons of the estimate with LIMIT
)

// estimateUnion returns what PFCOUNT would return for the members of all sets. It may stop once it has reached the limit.
func (c *countRequest) estimateUnion(v *keyspace.View) int64 {
	var union hll.Union
	estimate := func() int64 {
		v.Spend(estimateSteps)
		return int64(union.Count())
	}
	added := int64(0)
	eachOfAll(c.sets, func(member []byte) bool {
		union.Add(member)
		v.Spend(command.HashSteps(member))
		added++
		return command.ChargeVisit(v) && (added < c.limit || added%estimateEvery != 0 || estimate() < c.limit)
	})
	return estimate()
}

// eachOfAll calls fn for each member of each set until fn returns false.
func eachOfAll(sets []*Set, fn func(member []byte) bool) {
	more := true
	for _, s := range sets {
		if more && setLen(s) > 0 {
			s.Each(func(member []byte) bool {
				more = fn(member)
				return more
			})
		}
	}
}
