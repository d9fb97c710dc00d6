package set

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/spec"
)

var declSPop = command.Command{
	Command: spec.Command{
		Name: "SPOP", Syntax: "key [count]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RW | spec.Access | spec.Delete), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "1.0.0", Cost: "O(log N) for each member returned with N the number of members",
		Summary: "Removes random members of a set and returns them.",
	},
	Write:   cmdSPop,
	Effects: command.ByHandler,
}

func cmdSPop(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if len(args) > 3 {
		return resp.ErrSyntax
	}
	count := int64(1)
	if len(args) == 3 {
		var err error
		if count, err = command.ParseIntMin(args[2], 0, resp.ErrNotPositive); err != nil {
			return err
		}
	}
	s, ok, err := keyspace.Edit[*Set](t, args[1])
	out := &spopSink{w, command.MemberBatch{Txn: t, Name: "SREM", Key: args[1], Type: TypeID}}
	switch {
	case err != nil:
		return err
	case len(args) == 3 && (!ok || count == 0):
		w.Set(0)
	case ok && !reservePicks(&t.View, s, count):
		return resp.ErrWorkingMemory
	case len(args) == 3:
		n := int(min(count, int64(s.Len())))
		w.Set(n)
		if keep := s.Len() - n; keep > 0 && keep*popRatio <= n {
			rest := popMost(t, s, keep, out)
			e, _ := t.Get(args[1])
			t.Set(args[1], rest, e.ExpireAt())
			t.Notify(keyspace.Sets, "spop", args[1])
			return nil
		}
		popEach(t, s, n, out)
		command.MarkChanged(t, command.Event{Class: keyspace.Sets, Name: "spop", Key: args[1]})
	case !ok:
		w.Null()
	default:
		popEach(t, s, 1, out)
		command.MarkChanged(t, command.Event{Class: keyspace.Sets, Name: "spop", Key: args[1]})
	}
	return nil
}

// reservePicks reserves a reply of up to count members of average size.
func reservePicks(v *keyspace.View, s *Set, count int64) bool {
	return command.ReserveReply(v, int(min(count, int64(s.Len())))*(s.Size()/s.Len()))
}

// spopSink sends the members that SPOP removes to both the reply and the replication effect.
type spopSink struct {
	w      *resp.Writer
	effect command.MemberBatch
}

func (p *spopSink) add(member []byte) {
	p.effect.Txn.Spend(command.LookupSteps + command.CopySteps(len(member)) + command.HashSteps(member))
	p.w.Bulk(member)
	p.effect.Add(member)
}

// popEach removes n random members one at a time.
func popEach(t *keyspace.Txn, s *Set, n int, out *spopSink) {
	if n == s.Len() { // pop everything, in SMEMBERS order
		s.Each(func(member []byte) bool {
			out.add(member)
			return true
		})
		s.Clear()
		return
	}
	t.Spend(n * (rankSteps(s) + changeSteps(s)))
	rnd := t.Rand()
	var held []byte
	for range n {
		held = bigcopy.Append(held[:0], s.At(int(rnd.Below(uint64(s.Len())))))
		out.add(held)
		s.Delete(held)
	}
}

// popRatio selects the SPOP algorithm. If the ratio of popped to remaining members is at least
// popRatio, it is faster to pick the members that remain.
const popRatio = 5

// popMost pops members until only keep remain, and returns the remaining members as a new set.
// Before feature.Redis72, the new set is an intset if all its members are integers, as in Redis
// 7.0.
func popMost(t *keyspace.Txn, s *Set, keep int, out *spopSink) (rest *Set) {
	rest = New(t.Workspace())
	if !s.Ints() && t.ClusterVersion >= feature.Redis72 {
		rest.Mix(LimitsAt(&t.View))
	}
	s.Sample(keep, t.Rand().Below, func(member []byte) { addMember(&t.View, rest, member) })
	s.Each(func(member []byte) bool {
		if !hasMember(&t.View, rest, member) {
			out.add(member)
		}
		return true
	})
	return rest
}

var declSRandMember = command.Command{
	Command: spec.Command{
		Name: "SRANDMEMBER", Syntax: "key [count]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "1.0.0", Cost: "O(log N) for each member returned with N the number of members",
		Summary: "Returns random members of a set.",
	},
	Read:        cmdSRandMember,
	CountVisits: command.RandomVisits,
}

func cmdSRandMember(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if len(args) > 3 {
		return resp.ErrSyntax
	}
	count := int64(1)
	if len(args) == 3 {
		var err error
		if count, err = command.ParseInt(args[2]); err != nil {
			return err
		}
		if count == math.MinInt64 {
			return resp.ErrLongRange
		}
	}
	s, ok, err := keyspace.Find[*Set](v, args[1])
	switch {
	case err != nil:
		return err
	case len(args) == 2 && ok:
		v.Spend(rankSteps(s))
		w.Bulk(s.At(int(v.Rand().Below(uint64(s.Len())))))
	case len(args) == 2:
		w.Null()
	case !ok || count == 0:
		w.Array(0)
	case count < 0:
		return randomMembers(v, s, -count, w)
	default:
		n := int(min(count, int64(s.Len())))
		v.Spend(min(n*(rankSteps(s)+command.RankSteps), s.Len()*command.LookupSteps))
		if !v.Memory.Reserve(min(n, s.Len()-n) * command.PickBytes) {
			return resp.ErrWorkingMemory
		}
		w.Array(n)
		s.Sample(n, v.Rand().Below, w.Bulk)
	}
	return nil
}

// randomMembers writes count members sampled with replacement.
func randomMembers(v *keyspace.View, s *Set, count int64, w *resp.Writer) error {
	const minPickSize = 24 // minimum bytes counted per member
	if mean := s.Size() / s.Len(); count > command.MaxReply/int64(max(mean, minPickSize)) {
		return resp.ErrReplyTooLong
	}
	if err := command.Prepay(v, int(count)*rankSteps(s)); err != nil {
		return err
	}
	w.Array(int(count))
	rnd := v.Rand()
	for ; count > 0 && !w.Over(); count-- {
		w.Bulk(s.At(int(rnd.Below(uint64(s.Len())))))
	}
	return nil
}
