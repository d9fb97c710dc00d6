package zset

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declZAdd = command.Command{
	Command: spec.Command{
		Name: "ZADD", Syntax: "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "1.2.0", Cost: "O(log N) for each member with N the size of the sorted set",
		Summary:    "Adds members to a sorted set, or changes their scores.",
		BlockNames: [][2]string{{"ch", "change"}, {"incr", "increment"}},
	},
	Write:   cmdZAdd,
	Grows:   memberGrowth,
	Effects: command.AsVerbatim,
	Use:     keyspace.InIndex | setsScore,
}

func cmdZAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseZAdd(args[2:])
	if err != nil {
		return err
	}
	return o.parseAndRun(t, args[1], w)
}

// zadd holds the options and members of ZADD or GEOADD. words holds stride arguments per member:
// its score or coordinates, then its name.
type zadd struct {
	nx, xx, gt, lt, ch, incr bool
	words                    command.Args
	stride                   int
}

// parseZAdd parses the arguments after the key.
func parseZAdd(args command.Args) (o zadd, err error) {
	for len(args) > 0 && o.parseOption(args[0]) {
		args = args[1:]
	}
	switch {
	case len(args) == 0 || len(args)%2 != 0:
		return o, resp.ErrSyntax
	case o.nx && o.xx:
		return o, errZAddNXXX
	case o.gt && o.nx, o.lt && o.nx, o.gt && o.lt:
		return o, errZAddGTLTNX
	case o.incr && len(args) > 2:
		return o, errZAddIncr
	}
	o.words, o.stride = args, 2
	return o, nil
}

// parseOption records arg and reports whether it is an option.
func (o *zadd) parseOption(arg []byte) bool {
	switch {
	case len(arg) > 0 && arg[0] <= '9': // most scores
		return false
	case command.Is(arg, "NX"):
		o.nx = true
	case command.Is(arg, "XX"):
		o.xx = true
	case command.Is(arg, "CH"):
		o.ch = true
	case command.Is(arg, "INCR"):
		o.incr = true
	case command.Is(arg, "GT"):
		o.gt = true
	case command.Is(arg, "LT"):
		o.lt = true
	default:
		return false
	}
	return true
}

// inlineScores is the number of scores that fit without a heap allocation.
const inlineScores = 8

// parseAndRun parses the scores and calls run.
func (o *zadd) parseAndRun(t *keyspace.Txn, key []byte, w *resp.Writer) error {
	scores := make([]float64, 0, inlineScores)
	for i := 0; i < len(o.words); i += o.stride {
		command.SpendOnNumbers(&t.View, o.words[i])
		f, err := cfloat.ParseDouble(o.words[i])
		if err != nil {
			return err
		}
		scores = append(scores, f)
	}
	return o.run(t, key, scores, w)
}

// run implements ZADD, ZINCRBY and GEOADD, given one score per member.
func (o *zadd) run(t *keyspace.Txn, key []byte, scores []float64, w *resp.Writer) error {
	z, found, err := keyspace.Edit[*Set](t, key)
	if err != nil {
		return err
	}
	if !found {
		z = New(t.Workspace())
	}
	added, updated := 0, 0
	var last zaddResult
	small := z.Small()
	for i, score := range scores {
		member := o.words[(i+1)*o.stride-1]
		t.Spend(LookupSteps(z))
		if last, err = o.apply(z, member, score, LimitsAt(&t.View)); err != nil {
			return err
		}
		if last.added {
			t.Spend(changeSteps(z))
			added++
		}
		if last.updated {
			t.Spend(changeSteps(z) + 4*command.HashSteps(member)) // the member is repositioned
			updated++
		}
	}
	if small && !z.Small() { // the set changed encoding
		t.Spend(z.Len() * command.ChangeSteps)
	}
	switch {
	case added+updated == 0:
	case found:
		t.Changed(key)
	default:
		t.Set(key, z, 0)
	}
	switch {
	case added+updated == 0:
	case o.incr:
		t.Notify(keyspace.ZSets, "zincr", key)
	default:
		t.Notify(keyspace.ZSets, "zadd", key)
	}
	switch {
	case o.incr && last.allowed:
		w.Double(last.score)
	case o.incr:
		w.Null()
	case o.ch:
		w.Int(int64(added + updated))
	default:
		w.Int(int64(added))
	}
	return nil
}

// zaddResult is the outcome for one member. done is false if an option prevented the change.
type zaddResult struct {
	score                   float64
	added, updated, allowed bool
}

// apply sets one member's score if the options allow it. Source: redis/src/t_zset.c:zsetAdd.
func (o *zadd) apply(z *Set, member []byte, score float64, limits Limits) (r zaddResult, err error) {
	place := z.Find(member)
	old := place.Score
	if !place.Found {
		if o.xx {
			return r, nil
		}
		z.SetAt(place, member, score, limits)
		return zaddResult{score: score, added: true, allowed: true}, nil
	}
	if o.nx {
		return r, nil
	}
	if o.incr {
		if score += old; math.IsNaN(score) {
			return r, errScoreNaN
		}
	}
	if o.lt && score >= old || o.gt && score <= old {
		return r, nil
	}
	if score == old {
		return zaddResult{score: score, allowed: true}, nil
	}
	z.SetAt(place, member, score, limits)
	return zaddResult{score: score, updated: true, allowed: true}, nil
}

var declZIncrBy = command.Command{
	Command: spec.Command{
		Name: "ZINCRBY", Syntax: "key increment member",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "1.2.0", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Adds a number to a member's score. A missing member is added with that score.",
	},
	Write:   cmdZIncrBy,
	Grows:   memberGrowth,
	Effects: command.AsVerbatim,
	Use:     keyspace.InIndex | addsScore,
}

func cmdZIncrBy(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseZAdd(args[2:]) // as in Redis, an increment of "NX" is parsed as a ZADD option
	if err != nil {
		return err
	}
	o.incr = true
	return o.parseAndRun(t, args[1], w)
}

// memberGrowth estimates the extra memory for storing each member in a sorted set's two tables,
// and for converting a small sorted set to the large encoding.
func memberGrowth(v *keyspace.View, args command.Args) (n int64) {
	for _, arg := range args[2:] {
		n += int64(len(arg) + len(arg)/4)
	}
	if e, ok := v.Peek(args[1]); ok {
		if z, is := e.Value().(*Set); is {
			n += int64(z.ConversionGrowth())
		}
	}
	return n
}
