package list

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declLMPop = command.Command{
	Command: spec.Command{
		Name: "LMPOP", Syntax: "numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
		Group: spec.List, Keys: command.CountedKeys(1, spec.RW|spec.Access|spec.Delete),
		Since: "7.0.0", Cost: "O(N+M) with N the number of keys and M the number of elements returned",
		Summary: "Removes and returns elements from one end of the first non-empty list.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return popFirst(t, args[1:], nil, w) },
	Effects: command.AsMultiPop(1),

	OneValueAtATime: true,
}

// popFirst implements LMPOP and BLMPOP. args start at numkeys. timeout is nil for LMPOP.
func popFirst(t *keyspace.Txn, args command.Args, timeout []byte, w *resp.Writer) error {
	o, err := command.ParsePopOptions(args, "LEFT", "RIGHT")
	if err == nil && timeout != nil {
		err = command.CheckTimeout(&t.View, timeout)
	}
	if err != nil {
		return err
	}
	key, l, ok, err := command.FirstExisting[*List](t, o.Keys, w)
	if !ok {
		return err
	}
	n := int(min(o.Count, int64(l.Len())))
	w.Array(2)
	w.Bulk(key)
	w.Array(n)
	listPop{key, l, n, o.Last}.run(t, w)
	return nil
}

// listEnd parses LEFT or RIGHT. last is true for RIGHT.
func listEnd(arg []byte) (last, ok bool) {
	last = command.Is(arg, "RIGHT")
	return last, last || command.Is(arg, "LEFT")
}

// listPop pops n elements from the head or tail of a list.
type listPop struct {
	key  []byte
	list *List
	n    int
	last bool
}

// run writes the elements in pop order and removes them, unless the reply is refused memory.
func (p listPop) run(t *keyspace.Txn, w *resp.Writer) {
	if p.n == 0 {
		return
	}
	from := 0
	if p.last {
		from = p.list.Len() - p.n
	}
	left := p.n
	write := func(element []byte) bool {
		if !command.ReserveReply(&t.View, len(element)+command.BulkOverhead) {
			return false
		}
		w.Bulk(element)
		left--
		return left > 0
	}
	if p.last {
		p.list.Descend(p.list.Len()-1, write)
	} else {
		p.list.Ascend(0, write)
	}
	if left > 0 {
		return
	}
	size := p.list.Size()
	p.list.Delete(from, from+p.n)
	t.Spend(p.n * command.VisitSteps)
	command.SpendOnReply(&t.View, size-p.list.Size())
	command.MarkChanged(t, popEvent(p.key, p.last))
}

func popEvent(key []byte, last bool) command.Event {
	if last {
		return command.Event{Class: keyspace.Lists, Name: "rpop", Key: key}
	}
	return command.Event{Class: keyspace.Lists, Name: "lpop", Key: key}
}

var declLPop = command.Command{
	Command: spec.Command{
		Name: "LPOP", Syntax: "key [count]",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Access | spec.Delete), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the number of elements returned",
		Summary: "Removes and returns the first elements of a list.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return popEnd(t, args, false, w) },
	Effects: command.AsVerbatim,
}

// popEnd implements LPOP and RPOP.
func popEnd(t *keyspace.Txn, args command.Args, last bool, w *resp.Writer) error {
	if len(args) > 3 {
		return resp.WrongArity(string(args[0]))
	}
	counted, count := len(args) == 3, int64(1)
	if counted {
		var err error
		if count, err = command.ParseIntMin(args[2], 0, resp.ErrNotPositive); err != nil {
			return err
		}
	}
	l, ok, err := keyspace.Edit[*List](t, args[1])
	switch {
	case err != nil:
		return err
	case !ok && counted:
		w.NullArray()
		return nil
	case !ok:
		w.Null()
		return nil
	}
	n := int(min(count, int64(l.Len())))
	if counted {
		w.Array(n)
	}
	listPop{args[1], l, n, last}.run(t, w)
	return nil
}

var declLPush = command.Command{
	Command: spec.Command{
		Name: "LPUSH", Syntax: "key element [element ...]",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "1.0.0", Cost: "O(N) with N the number of elements to add",
		Summary: "Adds elements at the front of a list, which is created if needed.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return push(t, args, pushFront, w) },
	Effects: command.AsVerbatim,
}

var declLPushX = command.Command{
	Command: spec.Command{
		Name: "LPUSHX", Syntax: "key element [element ...]",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast,
		Since: "2.2.0", Cost: "O(N) with N the number of elements to add",
		Summary: "Adds elements at the front of a list, if it exists.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return push(t, args, pushFront|onlyIfExists, w)
	},
	Effects: command.AsVerbatim,
}

var declRPop = command.Command{
	Command: spec.Command{
		Name: "RPOP", Syntax: "key [count]",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Access | spec.Delete), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the number of elements returned",
		Summary: "Removes and returns the last elements of a list.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return popEnd(t, args, true, w) },
	Effects: command.AsVerbatim,
}

var declRPush = command.Command{
	Command: spec.Command{
		Name: "RPUSH", Syntax: "key element [element ...]",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "1.0.0", Cost: "O(N) with N the number of elements to add",
		Summary: "Adds elements at the end of a list, which is created if needed.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return push(t, args, 0, w) },
	Effects: command.AsVerbatim,
}

var declRPushX = command.Command{
	Command: spec.Command{
		Name: "RPUSHX", Syntax: "key element [element ...]",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast,
		Since: "2.2.0", Cost: "O(N) with N the number of elements to add",
		Summary: "Adds elements at the end of a list, if it exists.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return push(t, args, onlyIfExists, w) },
	Effects: command.AsVerbatim,
}

// pushMode selects a variant of RPUSH.
type pushMode uint8

const (
	pushFront pushMode = 1 << iota
	onlyIfExists
)

// push implements LPUSH, LPUSHX, RPUSH and RPUSHX.
func push(t *keyspace.Txn, args command.Args, mode pushMode, w *resp.Writer) error {
	l, ok, err := keyspace.Edit[*List](t, args[1])
	if err != nil {
		return err
	}
	if !ok {
		if mode&onlyIfExists != 0 {
			w.Int(0)
			return nil
		}
		l = new(List)
		t.Set(args[1], l, 0)
	}
	for _, element := range args[2:] {
		if mode&pushFront != 0 {
			l.PushFront(element)
		} else {
			l.PushBack(element)
		}
	}
	markGrown(t, pushEvent(args[1], mode&pushFront == 0), ok)
	w.Int(int64(l.Len()))
	return nil
}

// markGrown is command.MarkChanged for a list that has gained elements. It also signals an existing list, because BLMOVEM
// with EXACTLY waits for a length. A new list was signaled when it was stored.
func markGrown(t *keyspace.Txn, ev command.Event, existed bool) {
	command.MarkChanged(t, ev)
	if existed && t.ClusterVersion >= feature.Redis810 {
		t.Signal(ev.Key)
	}
}

func pushEvent(key []byte, last bool) command.Event {
	if last {
		return command.Event{Class: keyspace.Lists, Name: "rpush", Key: key}
	}
	return command.Event{Class: keyspace.Lists, Name: "lpush", Key: key}
}
