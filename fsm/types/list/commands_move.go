package list

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/spec"
)

// The handlers of blocking commands never block themselves. If there is nothing to pop, they reply
// null and set View.Empty, and the caller decides whether the client waits (see Command.Waits).

var declBLMove = command.Command{
	Command: spec.Command{
		Name: "BLMOVE", Syntax: "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout",
		AwaitsFirstKey: true,
		Group:          spec.List, Keys: moveKeys(), Flags: spec.DenyOOM | spec.NoScript | spec.Blocking,
		Since: "6.2.0", Cost: "O(1)",
		Summary: "Moves an element from one end of a list to one end of another list. Blocks until data is available.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		m, err := parseMove(args)
		if err == nil {
			err = command.CheckTimeout(&t.View, args[5])
		}
		if err != nil {
			return err
		}
		return m.run(t, w)
	},
	Waits: command.WaitsBy(func(args command.Args, maxTimeout int64) (command.Wait, error) {
		if _, err := parseMove(args); err != nil {
			return command.Wait{}, err
		}
		return waitsToMove(args, maxTimeout)
	}),
	Effects: withoutTimeout("LMOVE"),
}

// moveKeys returns the key specs of the source and destination lists.
func moveKeys() []spec.KeySpec {
	return []spec.KeySpec{spec.KeyAt(1, spec.RW|spec.Access|spec.Delete), spec.KeyAt(2, spec.RW|spec.Insert)}
}

var declBLMPop = command.Command{
	Command: spec.Command{
		Name: "BLMPOP", Syntax: "timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
		Group: spec.List, Keys: command.CountedKeys(2, spec.RW|spec.Access|spec.Delete), Flags: spec.Blocking,
		Since: "7.0.0", Cost: "O(N+M) with N the number of keys and M the number of elements returned",
		Summary: "Removes and returns elements from one end of the first non-empty list. Blocks until data is available.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return popFirst(t, args[2:], args[1], w)
	},
	Waits:   command.WaitsForMultiPop(TypeID, "LEFT", "RIGHT"),
	Effects: command.AsMultiPop(2),

	OneValueAtATime: true,
}

var declBLPop = command.Command{
	Command: spec.Command{
		Name: "BLPOP", Syntax: "key [key ...] timeout",
		Group: spec.List, Keys: command.AllButLast(spec.RW | spec.Access | spec.Delete), Flags: spec.NoScript | spec.Blocking,
		Since: "2.0.0", Cost: "O(N) with N the number of keys",
		Summary: "Removes and returns the first element of the first non-empty list. Blocks until data is available.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return blockingPop(t, args, false, w) },
	Waits:   command.WaitsForOne(TypeID),
	Effects: command.AsPop("LPOP"),

	OneValueAtATime: true,
}

// blockingPop implements BLPOP and BRPOP.
func blockingPop(t *keyspace.Txn, args command.Args, last bool, w *resp.Writer) error {
	keys, timeout := args[1:len(args)-1], args[len(args)-1]
	if err := command.CheckTimeout(&t.View, timeout); err != nil {
		return err
	}
	key, l, ok, err := command.FirstExisting[*List](t, keys, w)
	if !ok {
		return err
	}
	w.Array(2)
	w.Bulk(key)
	listPop{key, l, 1, last}.run(t, w)
	return nil
}

var declBRPop = command.Command{
	Command: spec.Command{
		Name: "BRPOP", Syntax: "key [key ...] timeout",
		Group: spec.List, Keys: command.AllButLast(spec.RW | spec.Access | spec.Delete), Flags: spec.NoScript | spec.Blocking,
		Since: "2.0.0", Cost: "O(N) with N the number of keys",
		Summary: "Removes and returns the last element of the first non-empty list. Blocks until data is available.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return blockingPop(t, args, true, w) },
	Waits:   command.WaitsForOne(TypeID),
	Effects: command.AsPop("RPOP"),

	OneValueAtATime: true,
}

var declBRPopLPush = command.Command{
	Command: spec.Command{
		Name: "BRPOPLPUSH", Syntax: "source destination timeout",
		AwaitsFirstKey: true,
		Group:          spec.List, Keys: moveKeys(), Flags: spec.DenyOOM | spec.NoScript | spec.Blocking,
		Since: "2.2.0", Cost: "O(1)",
		Deprecated: "since 6.2.0; `BLMOVE` with the `RIGHT` and `LEFT` arguments",
		Summary:    "Moves the last element of a list to the front of another list. Blocks until data is available.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		if err := command.CheckTimeout(&t.View, args[3]); err != nil {
			return err
		}
		return move{from: args[1], to: args[2], fromLast: true}.run(t, w)
	},
	Waits:   command.WaitsBy(waitsToMove),
	Effects: withoutTimeout("RPOPLPUSH"),
}

var declLMove = command.Command{
	Command: spec.Command{
		Name: "LMOVE", Syntax: "source destination <LEFT | RIGHT> <LEFT | RIGHT>",
		Group: spec.List, Keys: moveKeys(), Flags: spec.DenyOOM,
		Since: "6.2.0", Cost: "O(1)",
		Summary: "Moves an element from one end of a list to one end of another list.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		m, err := parseMove(args)
		if err != nil {
			return err
		}
		return m.run(t, w)
	},
	Effects: command.AsVerbatim,
}

var declRPopLPush = command.Command{
	Command: spec.Command{
		Name: "RPOPLPUSH", Syntax: "source destination",
		Group: spec.List, Keys: moveKeys(), Flags: spec.DenyOOM,
		Since: "1.2.0", Cost: "O(1)",
		Deprecated: "since 6.2.0; `LMOVE` with the `RIGHT` and `LEFT` arguments",
		Summary:    "Moves the last element of a list to the front of another list.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return move{from: args[1], to: args[2], fromLast: true}.run(t, w)
	},
	Effects: command.AsVerbatim,
}

// move pops an element from one list and pushes it onto another, or onto the same list.
type move struct {
	from, to         []byte
	fromLast, toLast bool
}

// parseMove parses the arguments that LMOVE and BLMOVE share.
func parseMove(args command.Args) (m move, err error) {
	m.from, m.to = args[1], args[2]
	var ok, okTo bool
	m.fromLast, ok = listEnd(args[3])
	m.toLast, okTo = listEnd(args[4])
	if !ok || !okTo {
		return m, resp.ErrSyntax
	}
	return m, nil
}

func (m move) run(t *keyspace.Txn, w *resp.Writer) error {
	src, ok, err := keyspace.Edit[*List](t, m.from)
	if err != nil {
		return err
	}
	if !ok {
		t.Empty = true
		w.Null()
		return nil
	}
	dst, exists, err := keyspace.Edit[*List](t, m.to)
	if err != nil {
		return err
	}
	i := 0
	if m.fromLast {
		i = src.Len() - 1
	}
	element, gone := src.At(i), false
	if !command.ReserveReply(&t.View, len(element)) {
		return resp.ErrWorkingMemory
	}
	if !exists {
		dst = new(List)
		t.Set(m.to, dst, 0)
	}
	t.Spend(command.CopySteps(len(element)))
	command.SpendOnReply(&t.View, 2*len(element))
	w.Bulk(element)
	if bytes.Equal(m.from, m.to) {
		element = bigcopy.Clone(element) // modifying the list invalidates the slice
		src.Delete(i, i+1)
		m.push(dst, element)
	} else {
		m.push(dst, element)
		src.Delete(i, i+1)
		gone = t.Changed(m.from)
	}
	markGrown(t, pushEvent(m.to, m.toLast), exists)
	command.Notify(t, popEvent(m.from, m.fromLast), gone)
	return nil
}

func (m move) push(dst *List, element []byte) {
	if m.toLast {
		dst.PushBack(element)
	} else {
		dst.PushFront(element)
	}
}

// withoutTimeout returns the effect of a blocking command such as BLMOVE. It emits the named
// non-blocking command with the same arguments, minus the trailing timeout.
func withoutTimeout(name string) command.Effect {
	word := []byte(name)
	return command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
		var plain [5][]byte
		t.Effects().Repeat(t.DB(), append(append(plain[:0], word), args[1:len(args)-1]...))
	}}
}

// waitsToMove parses the Wait of BLMOVE and BRPOPLPUSH.
func waitsToMove(args command.Args, maxTimeout int64) (w command.Wait, err error) {
	w.Keys, w.For, w.To = args[1:2], TypeID, args[2]
	w.Timeout, err = command.ParseTimeout(args[len(args)-1], maxTimeout)
	return w, err
}
