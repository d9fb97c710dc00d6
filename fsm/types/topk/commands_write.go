package topk

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	errNoKey      resp.Error      = "TopK: key does not exist"
	errIncrement  resp.Error      = "TopK: increment must be an integer greater or equal to 0                            and smaller or equal to 100,000"
	errTooLarge   resp.LimitError = "ERR Insufficient memory to create topk data structure"
	errCannotGrow resp.LimitError = "ERR the items would make the Top-K sketch larger than 500 MiB"
)

const maxIncrement = 100_000

var declReserve = command.Command{
	Command: spec.Command{
		Name: "TOPK.RESERVE", Syntax: "key topk [width depth decay]",
		Group: spec.TopK, Keys: sketch.InsertKey, Flags: spec.DenyOOM, Categories: spec.CatFast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Creates a sketch that tracks the most frequent items.",
	},
	Write: cmdReserve, Grows: sketch.Creates(parseReserve), Expands: sketch.Creates(parseReserve),
	Effects: command.AsVerbatim,
}

func cmdReserve(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if (len(args) == 3 || len(args) == 6) && t.Exists(args[1]) {
		return resp.Error("TopK: key already exists")
	}
	command.SpendOnNumbers(&t.View, args[len(args)-1])
	h, err := parseReserve(args)
	if err != nil {
		return err
	}
	return sketch.Create(t, args[1], h, w)
}

func parseReserve(args command.Args) (h header, err error) {
	if len(args) != 3 && len(args) != 6 {
		return h, sketch.WrongArity(args)
	}
	names, sizes, decay := [...]string{"k", "width", "depth"}, [...]uint64{0, 8, 7}, 0.9
	for i, arg := range args[2:min(len(args), 5)] {
		n, ok := decimal.ParseInt(arg)
		if sizes[i] = uint64(n); !ok || n < 1 || n > math.MaxUint32 {
			return h, resp.Error("TopK: invalid " + names[i])
		}
	}
	if len(args) == 6 {
		if decay, err = cfloat.ParseDouble(args[5]); err != nil || decay <= 0 || decay > 1 {
			return h, resp.Error("TopK: invalid decay value. must be '<= 1' & '> 0'")
		}
	}
	h, ok := newHeader(sizes[0], sizes[1], sizes[2], decay)
	if !ok {
		return h, errTooLarge
	}
	return h, nil
}

var declAdd = command.Command{
	Command: spec.Command{
		Name: "TOPK.ADD", Syntax: "key item [item ...]",
		Group: spec.TopK, Keys: sketch.UpdateKey, Flags: spec.DenyOOM,
		Since: "2.0.0", Cost: "O(N*(K+D)) with N the number of items, K the length of the list and D the depth",
		Summary: "Counts items in a Top-K sketch, and returns those that they expel from its list.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return batch{args, 1}.run(t, w) },
	Grows:   func(v *keyspace.View, args command.Args) int64 { return batch{args, 1}.growth(v) },
	Effects: asVerbatimUnlessEmitted,
}

var declIncrBy = command.Command{
	Command: spec.Command{
		Name: "TOPK.INCRBY", Syntax: "key item increment [item increment ...]",
		Group: spec.TopK, Keys: sketch.UpdateKey, Flags: spec.DenyOOM,
		Since: "2.0.0", Cost: "O(N*K+I*D) with N the number of items, K the length of the list, I the sum of the increments and D the depth",
		Summary: "Like TOPK.ADD, with a number of occurrences for each item.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return batch{args, 2}.run(t, w) },
	Grows:   func(v *keyspace.View, args command.Args) int64 { return batch{args, 2}.growth(v) },
	Effects: asVerbatimUnlessEmitted,
}

var asVerbatimUnlessEmitted = command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
	if !t.Effects().HasPending() {
		command.EmitVerbatim(t, args)
	}
}}

// maxExactCopy is the length of the array up to which a call whose result depends on chance is
// propagated as the new value. For a larger sketch that would cost too much, so a replica draws its own numbers.
const maxExactCopy = 4 << 10

// rewriteSteps is the fixed price of encoding that value.
const rewriteSteps = 1000

// batch is a call of TOPK.ADD or TOPK.INCRBY.
type batch struct {
	args   command.Args
	stride int // arguments per item
}

// increment returns the increment of the item at position i, or -1 if it is invalid.
func (b batch) increment(i int) int64 {
	if b.stride == 1 {
		return 1
	}
	if n, ok := decimal.ParseInt(b.args[i+1]); ok && n >= 0 && n <= maxIncrement {
		return n
	}
	return -1
}

func (b batch) itemBytes() (n int) {
	for i := 2; i < len(b.args); i += b.stride {
		n += len(b.args[i])
	}
	return n
}

// growth implements Command.Grows.
func (b batch) growth(v *keyspace.View) int64 {
	r, _ := sketch.Peek[header](v, b.args[1])
	if r == nil || r.Head.used+b.itemBytes() <= r.Head.arena {
		return 0
	}
	return int64(max(0, paged.SizeFor(r.Head.arenaStart()+r.Head.arenaFor(r.Head.used+b.itemBytes()))-r.Data.Size()))
}

// admit checks the increments, and the limits for the case that every item enters the heap.
func (b batch) admit(v *keyspace.View, r *ranking) error {
	h, steps := r.Head, int64(0)
	for i := 2; i < len(b.args); i += b.stride {
		n := b.increment(i)
		if n < 0 {
			return errIncrement
		}
		steps += h.rowSteps(b.args[i]) + h.findSteps() + n*int64(h.depth)/trialsPerStep
		if err := sketch.CheckWork(v, steps); err != nil {
			return err
		}
	}
	added := b.itemBytes()
	if h.used+added > h.arena {
		if h.arenaFor(h.used+added) > h.maxArena() {
			if v.Spend(h.k); h.arenaFor(r.liveBytes()+added) > h.maxArena() {
				return errCannotGrow
			}
		}
		v.Memory.Reserve(h.arenaFor(h.used + added))
	}
	command.ReserveReply(v, h.used+added)
	return command.MemoryError(v)
}

func (b batch) run(t *keyspace.Txn, w *resp.Writer) error {
	args := b.args
	if len(args)%b.stride != 0 {
		return sketch.WrongArity(args)
	}
	value, err := sketch.Edit[header](t, args[1], errNoKey)
	if err != nil {
		return err
	}
	k := keeper{ranking: (*ranking)(value), view: &t.View}
	if err := b.admit(&t.View, k.ranking); err != nil {
		return err
	}
	w.Array((len(args) - 2) / b.stride)
	for i := 2; i < len(args) && !t.Exhausted(); i += b.stride {
		if expelled, ok := k.add(args[i], uint32(b.increment(i))); ok {
			w.Bulk(command.CutNUL(expelled))
		} else {
			w.Null()
		}
	}
	t.Changed(args[1])
	if k.random != nil && value.Data.Len() <= maxExactCopy {
		t.Spend(rewriteSteps + value.Data.Len()) // whether or not this node records effects
		if e, _ := t.Get(args[1]); t.Effects() != nil {
			value.Rewrite(t, e)
		}
	}
	return nil
}
