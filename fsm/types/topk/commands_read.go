package topk

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declQuery = command.Command{
	Command: spec.Command{
		Name: "TOPK.QUERY", Syntax: "key item [item ...]",
		Group: spec.TopK, Keys: sketch.ReadKey,
		Since: "2.0.0", Cost: "O(N*K) with N the number of items and K the length of the list",
		Summary: "Reports for each item whether it is in the list of a Top-K sketch.",
	},
	Read: lookUp(func(r *ranking, item []byte, w *resp.Writer) {
		w.Bool(r.find(item, fingerprintOf(item)) >= 0)
	}),
	CountVisits: lookupVisits,
}

var declCount = command.Command{
	Command: spec.Command{
		Name: "TOPK.COUNT", Syntax: "key item [item ...]",
		Group: spec.TopK, Keys: sketch.ReadKey,
		Since: "2.0.0", Cost: "O(N*(K+D)) with N the number of items, K the length of the list and D the depth",
		Summary: "Returns the counts of items in a Top-K sketch, which may be too low.",
	},
	Read:        lookUp(func(r *ranking, item []byte, w *resp.Writer) { w.Int(int64(r.count(item))) }),
	CountVisits: lookupVisits,
}

// lookUp returns a handler that calls answer for each item.
func lookUp(answer func(*ranking, []byte, *resp.Writer)) func(*keyspace.View, command.Args, *resp.Writer) error {
	return func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		r, err := sketch.Find[header](v, args[1], errNoKey)
		if err != nil {
			return err
		}
		steps := int64(0)
		for _, item := range args[2:] {
			steps += r.Head.rowSteps(item) + r.Head.findSteps()
		}
		if err := cmp.Or(sketch.CheckWork(v, steps), command.Prepay(v, int(min(steps, sketch.MaxSteps)))); err != nil {
			return err
		}
		w.Array(len(args) - 2)
		for _, item := range args[2:] {
			answer((*ranking)(r), item, w)
		}
		return nil
	}
}

func lookupVisits(_ *command.Command, v *keyspace.View, args command.Args) int {
	if r, _ := sketch.Peek[header](v, args[1]); r != nil {
		return len(args) * (1 + r.Head.k/128 + r.Head.depth/8)
	}
	return 0
}

var declList = command.Command{
	Command: spec.Command{
		Name: "TOPK.LIST", Syntax: "key [WITHCOUNT]",
		Group: spec.TopK, Keys: sketch.ReadKey,
		Since: "2.0.0", Cost: "O(K*log(K)) with K the length of the list",
		Summary: "Returns the most frequent items of a Top-K sketch, in descending order.",
	},
	Read: cmdList, CountVisits: listVisits,
}

func cmdList(v *keyspace.View, args command.Args, w *resp.Writer) error {
	withCount := len(args) == 3
	switch {
	case len(args) > 3:
		return sketch.WrongArity(args)
	case withCount && !command.Is(args[2], "WITHCOUNT"[:min(len(args[2]), len("WITHCOUNT"))]): // Redis accepts any prefix
		return resp.Error("WITHCOUNT keyword expected")
	}
	value, err := sketch.Find[header](v, args[1], errNoKey)
	if err != nil {
		return err
	}
	r := (*ranking)(value)
	order, err := r.descending(v)
	if err != nil {
		return err
	}
	w.Array(len(order) << command.BoolInt(withCount))
	var item []byte
	for _, n := range order {
		s := r.slot(int(uint32(n)))
		item = r.appendItem(item[:0], s)
		if w.Bulk(command.CutNUL(item)); withCount {
			w.Int(int64(s.count))
		}
	}
	return nil
}

// descending returns the positions of the slots that have a count, by descending count and then by position. Each is
// in the low half of a number.
func (r *ranking) descending(v *keyspace.View) (order []uint64, err error) {
	for i := range r.Head.k {
		if count := r.countAt(i); count > 0 {
			order = command.AppendReserved(v, order, uint64(^count)<<32|uint64(i), command.WordBytes)
		}
	}
	if err := cmp.Or(command.MemoryError(v), command.Prepay(v, r.Head.k/4+command.SortSteps(len(order)))); err != nil {
		return nil, err
	}
	slices.Sort(order)
	return order, nil
}

func listVisits(_ *command.Command, v *keyspace.View, args command.Args) int {
	if r, _ := sketch.Peek[header](v, args[1]); r != nil {
		return r.Head.k + r.Head.used/256
	}
	return 0
}

var declInfo = command.Command{
	Command: spec.Command{
		Name: "TOPK.INFO", Syntax: "key",
		Group: spec.TopK, Keys: sketch.ReadKey, Categories: spec.CatFast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Returns the parameters of a Top-K sketch.",
	},
	Read: cmdInfo, CountVisits: command.OneVisit,
}

func cmdInfo(v *keyspace.View, args command.Args, w *resp.Writer) error {
	r, err := sketch.Find[header](v, args[1], errNoKey)
	if err != nil {
		return err
	}
	w.Map(4)
	sketch.WriteField(w, "k", r.Head.k)
	sketch.WriteField(w, "width", r.Head.width)
	sketch.WriteField(w, "depth", r.Head.depth)
	w.Simple("decay")
	w.Double(r.Head.decay)
	return nil
}
