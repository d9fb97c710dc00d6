package zset

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declBZMPop = command.Command{
	Command: spec.Command{
		Name: "BZMPOP", Syntax: "timeout numkeys key [key ...] <MIN | MAX> [COUNT count]",
		Group: spec.SortedSet, Flags: spec.Blocking,
		Keys:  command.CountedKeys(2, spec.RW|spec.Access|spec.Delete),
		Since: "7.0.0", Cost: "O(K + M log N) with K the number of keys, N the size of the sorted set and M the number of members to pop",
		Summary: "Removes and returns the members with the lowest or highest scores from the first non-empty sorted set. Blocks until data is available.",
	},
	Write:   cmdBZMPop,
	Waits:   command.WaitsForMultiPop(TypeID, "MIN", "MAX"),
	Effects: command.AsMultiPop(2),

	OneValueAtATime: true,
}

func cmdBZMPop(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := command.ParsePopOptions(args[2:], "MIN", "MAX")
	if err == nil {
		err = command.CheckTimeout(&t.View, args[1])
	}
	if err != nil {
		return err
	}
	return zmpop(t, o, w)
}

var declBZPopMax = command.Command{
	Command: spec.Command{
		Name: "BZPOPMAX", Syntax: "key [key ...] timeout",
		Group: spec.SortedSet, Keys: command.AllButLast(spec.RW | spec.Access | spec.Delete), Flags: spec.NoScript | spec.Blocking | spec.Fast,
		Since: "5.0.0", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Removes and returns the member with the highest score from the first non-empty sorted set. Blocks until data is available.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return bzpop(t, args, w, true) },
	Waits:   command.WaitsForOne(TypeID),
	Effects: command.AsPop("ZPOPMAX"),

	OneValueAtATime: true,
}

var declBZPopMin = command.Command{
	Command: spec.Command{
		Name: "BZPOPMIN", Syntax: "key [key ...] timeout",
		Group: spec.SortedSet, Keys: command.AllButLast(spec.RW | spec.Access | spec.Delete), Flags: spec.NoScript | spec.Blocking | spec.Fast,
		Since: "5.0.0", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Removes and returns the member with the lowest score from the first non-empty sorted set. Blocks until data is available.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return bzpop(t, args, w, false) },
	Waits:   command.WaitsForOne(TypeID),
	Effects: command.AsPop("ZPOPMIN"),

	OneValueAtATime: true,
}

// bzpop implements BZPOPMAX and BZPOPMIN. With nothing to pop it replies immediately, as Redis does
// in a transaction.
func bzpop(t *keyspace.Txn, args command.Args, w *resp.Writer, highest bool) error {
	last := len(args) - 1
	if err := command.CheckTimeout(&t.View, args[last]); err != nil {
		return err
	}
	key, z, ok, err := command.FirstExisting[*Set](t, args[1:last], w)
	if !ok {
		return err
	}
	w.Array(3)
	w.Bulk(key)
	zsetPop{key, z, 1, highest}.run(t, func(member []byte, score float64) {
		w.Bulk(member)
		w.Double(score)
	})
	return nil
}

func zpopEvent(key []byte, highest bool) command.Event {
	if highest {
		return command.Event{Class: keyspace.ZSets, Name: "zpopmax", Key: key}
	}
	return command.Event{Class: keyspace.ZSets, Name: "zpopmin", Key: key}
}

var declZMPop = command.Command{
	Command: spec.Command{
		Name: "ZMPOP", Syntax: "numkeys key [key ...] <MIN | MAX> [COUNT count]",
		Group: spec.SortedSet,
		Keys:  command.CountedKeys(1, spec.RW|spec.Access|spec.Delete),
		Since: "7.0.0", Cost: "O(K + M log N) with K the number of keys, N the size of the sorted set and M the number of members to pop",
		Summary: "Removes and returns the members with the lowest or highest scores from the first non-empty sorted set.",
	},
	Write:   cmdZMPop,
	Effects: command.AsMultiPop(1),

	OneValueAtATime: true,
}

func cmdZMPop(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := command.ParsePopOptions(args[1:], "MIN", "MAX")
	if err != nil {
		return err
	}
	return zmpop(t, o, w)
}

// zmpop implements ZMPOP and BZMPOP.
func zmpop(t *keyspace.Txn, o command.PopOptions, w *resp.Writer) error {
	key, z, ok, err := command.FirstExisting[*Set](t, o.Keys, w)
	if !ok {
		return err
	}
	n := int(min(o.Count, int64(z.Len())))
	w.Array(2)
	w.Bulk(key)
	w.Array(n)
	zsetPop{key, z, n, o.Last}.run(t, func(member []byte, score float64) {
		w.Array(2)
		w.Bulk(member)
		w.Double(score)
	})
	return nil
}

var declZPopMax = command.Command{
	Command: spec.Command{
		Name: "ZPOPMAX", Syntax: "key [count]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Access | spec.Delete), Flags: spec.Fast,
		Since: "5.0.0", Cost: "O(M log N) with N the size of the sorted set and M the number of members to pop",
		Summary: "Removes and returns the members of a sorted set with the highest scores.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return zpop(t, args, w, true) },
	Effects: command.AsVerbatim,
}

var declZPopMin = command.Command{
	Command: spec.Command{
		Name: "ZPOPMIN", Syntax: "key [count]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Access | spec.Delete), Flags: spec.Fast,
		Since: "5.0.0", Cost: "O(M log N) with N the size of the sorted set and M the number of members to pop",
		Summary: "Removes and returns the members of a sorted set with the lowest scores.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return zpop(t, args, w, false) },
	Effects: command.AsVerbatim,
}

// zpop implements ZPOPMAX and ZPOPMIN.
func zpop(t *keyspace.Txn, args command.Args, w *resp.Writer, highest bool) error {
	if len(args) > 3 {
		return resp.ErrSyntax
	}
	count, counted := int64(1), len(args) == 3
	if counted {
		var err error
		if count, err = command.ParseIntMin(args[2], 0, resp.ErrNotPositive); err != nil {
			return err
		}
	}
	z, ok, err := keyspace.Edit[*Set](t, args[1])
	switch {
	case err != nil:
		return err
	case !ok || count == 0:
		w.Array(0)
		return nil
	}
	n := int(min(count, int64(z.Len())))
	if counted {
		command.WritePairsHeader(w, n)
	} else {
		w.Array(2)
	}
	zsetPop{args[1], z, n, highest}.run(t, func(member []byte, score float64) {
		if counted {
			writePair(w, member, score)
			return
		}
		w.Bulk(member)
		w.Double(score)
	})
	return nil
}

// zsetPop pops n members from one end of a sorted set. n must not exceed its length.
type zsetPop struct {
	key     []byte
	set     *Set
	n       int
	highest bool
}

// run calls fn for the members and then removes them, unless the reply is refused memory.
func (p zsetPop) run(t *keyspace.Txn, fn func(member []byte, score float64)) {
	z, n := p.set, p.n
	each := func(member []byte, score float64) bool {
		t.Spend(command.RankSteps + command.CopySteps(len(member)))
		if !command.ReserveReply(&t.View, len(member)+command.NumberReply) {
			return false
		}
		fn(member, score)
		return true
	}
	from := 0
	if p.highest {
		from = z.Len() - n
		z.Descend(from, from+n, each)
	} else {
		z.Ascend(0, n, each)
	}
	if !t.Memory.Exceeded() {
		deleteRanks(t, z, from, from+n)
		command.MarkChanged(t, zpopEvent(p.key, p.highest))
	}
}
