package zset

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/set"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	diffCost  = "O(L + K log K) with L the number of all members and K that of the result"
	interCost = "O(N K + M log M) with N the size of the smallest sorted set, K the number of keys and M the size of the result"
	unionCost = "O(N + M log M) with N the number of all members and M that of the result"
)

var declZDiff = command.Command{
	Command: spec.Command{
		Name: "ZDIFF", Syntax: "numkeys key [key ...] [WITHSCORES]",
		Group: spec.SortedSet, Keys: command.CountedKeys(1, spec.RO|spec.Access),
		Since: "6.2.0", Cost: diffCost,
		Summary: "Returns the members of the first sorted set that are in none of the others.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readCombined(v, args, w, zdiff)
	},
	LegacySteps: command.LegacyDiff,
	CountVisits: command.DiffVisits,
}

var declZDiffStore = command.Command{
	Command: spec.Command{
		Name: "ZDIFFSTORE", Syntax: "destination numkeys key [key ...]",
		Group: spec.SortedSet, Keys: combinedStoreKeys(), Flags: spec.DenyOOM,
		Since: "6.2.0", Cost: diffCost,
		Summary: "Stores the members of the first sorted set that are in none of the others.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return storeCombined(t, args, w, zdiff)
	},
	Repeats:     command.RedundantKeys,
	Grows:       zDiffGrowth,
	Effects:     command.AsVerbatim,
	LegacySteps: command.LegacyDiff,
}

var declZInter = command.Command{
	Command: spec.Command{
		Name: "ZINTER", Syntax: "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>] [WITHSCORES]",
		Group: spec.SortedSet, Keys: command.CountedKeys(1, spec.RO|spec.Access),
		Since: "6.2.0", Cost: interCost,
		Summary: "Returns the members that are in all of the given sorted sets.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readCombined(v, args, w, zinter)
	},
	LegacySteps: command.LegacyInter,
	CountVisits: command.InterVisits,
}

var declZInterCard = command.Command{
	Command: spec.Command{
		Name: "ZINTERCARD", Syntax: "numkeys key [key ...] [LIMIT limit]",
		Group: spec.SortedSet, Keys: command.CountedKeys(1, spec.RO|spec.Access),
		Since: "7.0.0", Cost: "O(N K) with N the size of the smallest sorted set and K the number of keys",
		Summary: "Counts the members that are in all of the given sorted sets.",
	},
	Read:        cmdZInterCard,
	LegacySteps: command.LegacyInter,
	CountVisits: command.InterVisits,
}

func cmdZInterCard(v *keyspace.View, args command.Args, w *resp.Writer) error {
	c := combination{kind: zinter, name: args[0], cardinality: true}
	if err := c.parse(v, args[1:]); err != nil {
		return err
	}
	n := int64(0)
	c.inter(func([]byte, float64) bool {
		n++
		return n != c.limit
	})
	w.Int(n)
	return nil
}

var declZInterStore = command.Command{
	Command: spec.Command{
		Name: "ZINTERSTORE", Syntax: "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>]",
		Group: spec.SortedSet, Keys: combinedStoreKeys(), Flags: spec.DenyOOM,
		Since: "2.0.0", Cost: interCost,
		Summary: "Stores the members that are in all of the given sorted sets.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return storeCombined(t, args, w, zinter)
	},
	Repeats:     &command.Repeats{Size: command.RepeatedKeys, Steps: repeatedInterSteps},
	Grows:       zInterGrowth,
	Effects:     command.AsValues,
	LegacySteps: command.LegacyInter,
}

var declZUnion = command.Command{
	Command: spec.Command{
		Name: "ZUNION", Syntax: "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>] [WITHSCORES]",
		Group: spec.SortedSet, Keys: command.CountedKeys(1, spec.RO|spec.Access),
		Since: "6.2.0", Cost: unionCost,
		Summary: "Returns the members that are in at least one of the given sorted sets.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readCombined(v, args, w, zunion)
	},
	LegacySteps: command.LegacyTotal,
}

var declZUnionStore = command.Command{
	Command: spec.Command{
		Name: "ZUNIONSTORE", Differs: true, Syntax: "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>]",
		Group: spec.SortedSet, Keys: combinedStoreKeys(), Flags: spec.DenyOOM,
		Since: "2.0.0", Cost: unionCost,
		Summary: "Stores the members that are in at least one of the given sorted sets.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return storeCombined(t, args, w, zunion)
	},
	Repeats:     &command.Repeats{Size: command.RepeatedKeys, Steps: repeatedUnionSteps},
	Grows:       zUnionGrowth,
	Effects:     command.AsValues,
	LegacySteps: command.LegacyTotal,
}

func combinedStoreKeys() []spec.KeySpec {
	return []spec.KeySpec{
		spec.KeyAt(1, spec.OW|spec.Update),
		{Flags: spec.RO | spec.Access, Index: 2, KeyCount: true, FirstKey: 1, Step: 1},
	}
}

func readCombined(v *keyspace.View, args command.Args, w *resp.Writer, kind combinationKind) error {
	c := combination{kind: kind, name: args[0]}
	if err := c.parse(v, args[1:]); err != nil {
		return err
	}
	z := c.build(NewBuilder(v.ScratchWorkspace()), Limits{}) // the large encoding preserves -0, as in Redis
	writeMembersHeader(w, z.Len(), c.withScores)
	z.Each(func(member []byte, score float64) bool {
		writeMember(w, member, score, c.withScores)
		return true
	})
	return nil
}

func storeCombined(t *keyspace.Txn, args command.Args, w *resp.Writer, kind combinationKind) error {
	c := combination{kind: kind, name: args[0], store: true}
	if err := c.parse(&t.View, args[2:]); err != nil {
		return err
	}
	names := [...]string{zdiff: "zdiffstore", zinter: "zinterstore", zunion: "zunionstore"}
	command.Store(t, command.Event{Class: keyspace.ZSets, Name: names[kind], Key: args[1]}, c.build(NewBuilder(t.Workspace()), LimitsAt(&t.View)), w)
	return nil
}

type combinationKind uint8

const (
	zdiff combinationKind = iota
	zinter
	zunion
)

// combination is a difference, intersection or union of sorted sets.
type combination struct {
	kind        combinationKind
	name        []byte         // command name
	store       bool           // the result is stored; WITHSCORES is not allowed
	cardinality bool           // only the size is returned; LIMIT is the only option
	view        *keyspace.View // the View to which the work is charged

	inputs     []weightedSource
	aggregate  func(a, b float64) float64
	counts     bool // every score is taken as 1
	withScores bool
	limit      int64 // 0 means no limit
}

type weightedSource struct {
	source
	weight      float64
	lookupSteps int
}

// source is an input of a combination: a sorted set, or a set whose members all have score 1.
type source interface {
	Len() int
	Small() bool
	// Each calls fn for every member in order until fn returns false.
	Each(fn func(member []byte, score float64) bool)
	Score(member []byte) (score float64, ok bool)
	// MaxCost bounds the memory of a sorted set that holds all the members.
	MaxCost() int
}

func sourceOf(value keyspace.Value) (source, bool) {
	switch c := value.(type) {
	case *Set:
		return c, true
	case *set.Set:
		return setSource{c}, true
	}
	return nil, false
}

func sourceLookupSteps(value keyspace.Value) int {
	if z, is := value.(*Set); is {
		return LookupSteps(z)
	}
	return set.LookupSteps(value.(*set.Set))
}

// setSource adapts a set to source.
type setSource struct{ *set.Set }

func (s setSource) Each(fn func(member []byte, score float64) bool) {
	s.Set.Each(func(member []byte) bool { return fn(member, 1) })
}

func (s setSource) Score(member []byte) (score float64, ok bool) { return 1, s.Has(member) }

// MaxCost implements source. It assumes at least 20 bytes per member, the longest text form of an
// intset entry.
func (s setSource) MaxCost() int { return Cost(s.Len(), max(s.Size(), 20*s.Len())) }

// parse parses args starting at numkeys. Source: redis/src/t_zset.c:zunionInterDiffGenericCommand.
func (c *combination) parse(v *keyspace.View, args command.Args) error {
	n, err := command.ParseInt(args[0])
	switch {
	case err != nil:
		return err
	case n < 1:
		return errNoInputKeys(string(c.name))
	case n > int64(len(args)-1):
		return resp.ErrSyntax
	}
	c.inputs = make([]weightedSource, 0, n)
	for _, key := range args[1 : 1+n] {
		in := weightedSource{source: &emptyZSet, weight: 1}
		if e, ok := v.Get(key); ok {
			value := e.Value()
			if in.source, ok = sourceOf(value); !ok {
				return resp.ErrWrongType
			}
			in.lookupSteps = sourceLookupSteps(value)
		}
		c.inputs = append(c.inputs, in)
	}
	c.view, c.aggregate = v, sum
	for args = args[1+n:]; len(args) > 0; {
		consumed, err := c.parseOption(args)
		if err != nil {
			return err
		}
		args = args[consumed:]
	}
	if c.kind != zdiff {
		slices.SortStableFunc(c.inputs, func(a, b weightedSource) int { return a.Len() - b.Len() })
	}
	return nil
}

// parseOption parses one option and returns the number of arguments consumed.
func (c *combination) parseOption(args command.Args) (consumed int, err error) {
	scored := c.kind != zdiff && !c.cardinality
	switch {
	case scored && len(args) > len(c.inputs) && command.Is(args[0], "WEIGHTS"):
		command.SpendOnNumbers(c.view, args[1:1+len(c.inputs)]...)
		for i := range c.inputs {
			if c.inputs[i].weight, err = cfloat.ParseDoubleOr(args[1+i], errWeight); err != nil {
				return 0, err
			}
		}
		return 1 + len(c.inputs), nil
	case scored && len(args) >= 2 && command.Is(args[0], "AGGREGATE"):
		switch c.counts = command.Is(args[1], "COUNT") && c.view.ClusterVersion >= feature.Redis88; {
		case command.Is(args[1], "SUM"), c.counts:
			c.aggregate = sum
		case command.Is(args[1], "MIN"):
			c.aggregate = minScore
		case command.Is(args[1], "MAX"):
			c.aggregate = maxScore
		default:
			return 0, resp.ErrSyntax
		}
		return 2, nil
	case !c.store && !c.cardinality && command.Is(args[0], "WITHSCORES"):
		c.withScores = true
		return 1, nil
	case c.cardinality && len(args) >= 2 && command.Is(args[0], "LIMIT"):
		c.limit, err = command.ParseIntMin(args[1], 0, resp.ErrLimitNegative)
		return 2, err
	}
	return 0, resp.ErrSyntax
}

// sum adds scores. Opposite infinities sum to 0.
func sum(a, b float64) float64 {
	if s := a + b; !math.IsNaN(s) {
		return s
	}
	return 0
}

func minScore(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

func maxScore(a, b float64) float64 {
	if b > a {
		return b
	}
	return a
}

// applyWeight multiplies score by weight. The conversion prevents a fused multiply-add, which would
// make replicas on different CPUs diverge.
func (c *combination) applyWeight(score, weight float64) float64 {
	if c.counts {
		return weight
	}
	return float64(score * weight)
}

func (c *combination) build(b *Builder, limits Limits) *Set {
	switch c.kind {
	case zdiff:
		c.diff(b)
	case zinter:
		c.inter(func(member []byte, score float64) bool { return collectScore(c.view, b, member, score) })
	default:
		c.union(b)
	}
	return finishZSet(c.view, b, limits)
}

// collectScore adds member to the result and reports whether the command may continue.
func collectScore(v *keyspace.View, b *Builder, member []byte, score float64) bool {
	v.Spend(command.ChangeSteps + command.HashSteps(member))
	size := b.Size()
	b.Set(member, score)
	v.Memory.Reserve(b.Size() - size)
	return !v.Exhausted()
}

// finishZSet sorts the result by score and charges for it. If memory is refused, the result is empty.
func finishZSet(v *keyspace.View, b *Builder, limits Limits) *Set {
	v.Spend(b.Len() * command.ChangeSteps)
	if !v.Memory.Reserve(b.Size()) {
		b = NewBuilder(v.ScratchWorkspace())
	}
	return b.Done(limits)
}

// score looks up member in an input and charges for it.
func (c *combination) score(in *weightedSource, member []byte) (score float64, ok bool) {
	if c.view.Spend(in.lookupSteps); !in.Small() {
		c.view.Spend(command.HashSteps(member))
	}
	return in.Score(member)
}

// union aggregates the scores of all members. A NaN product counts as 0.
func (c *combination) union(b *Builder) {
	for _, in := range c.inputs {
		in.Each(func(member []byte, score float64) bool {
			score = c.applyWeight(score, in.weight)
			if math.IsNaN(score) {
				score = 0
			}
			if old, ok := b.Score(member); ok {
				score = c.aggregate(old, score)
			}
			return collectScore(c.view, b, member, score)
		})
	}
}

// inter calls fn for each member common to all inputs until fn returns false.
func (c *combination) inter(fn func(member []byte, score float64) bool) {
	first, rest := c.inputs[0], c.inputs[1:]
	first.Each(func(member []byte, score float64) bool {
		result := c.applyWeight(score, first.weight)
		if math.IsNaN(result) {
			result = 0
		}
		for _, in := range rest {
			other, ok := c.score(&in, member)
			if !ok {
				return command.ChargeVisit(c.view)
			}
			result = c.aggregate(result, c.applyWeight(other, in.weight))
		}
		return command.ChargeVisit(c.view) && fn(member, result)
	})
}

// diff subtracts the other inputs from the first. Like Redis, it picks the cheaper of two
// algorithms: look up each member of the first input in the others, or remove the others' members
// from a copy.
func (c *combination) diff(b *Builder) {
	first, rest := c.inputs[0], c.inputs[1:]
	total := 0
	for _, in := range c.inputs {
		total += in.Len()
	}
	if first.Len()*len(c.inputs)/2 <= total {
		first.Each(func(member []byte, score float64) bool {
			for _, in := range rest {
				if _, ok := c.score(&in, member); ok {
					return command.ChargeVisit(c.view)
				}
			}
			return collectScore(c.view, b, member, score)
		})
		return
	}
	first.Each(func(member []byte, score float64) bool { return collectScore(c.view, b, member, score) })
	for _, in := range rest {
		in.Each(func(member []byte, _ float64) bool {
			c.view.Spend(command.LookupSteps + command.HashSteps(member))
			b.Delete(member)
			return b.Len() > 0 && command.ChargeVisit(c.view)
		})
	}
}
