package stream

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var declXNack = command.Command{
	Command: spec.Command{
		Name: "XNACK", Syntax: "key group <SILENT | FAIL | FATAL> IDS numids id [id ...] [RETRYCOUNT count] [FORCE]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "8.8.0", Cost: "O(log N) for each ID with N the number of pending entries; O(N) for a group's first XNACK or CLAIM",
		Summary: "Releases pending entries without acknowledging them, so that any consumer can claim them at once.",
	},
	Write:   cmdXNack,
	Grows:   nackGrowth,
	Effects: command.ByHandler,
}

// nackOptions are the arguments of XNACK after the group.
type nackOptions struct {
	ids     []ID
	silent  bool  // the delivery does not count
	retries int64 // new delivery count, or -1
	force   bool  // also release entries that are not pending
}

func parseNackOptions(args command.Args) (o nackOptions, err error) {
	o.silent, o.retries = command.Is(args[0], "SILENT"), -1
	switch {
	case command.Is(args[0], "FATAL"):
		o.retries = math.MaxInt64
	case !o.silent && !command.Is(args[0], "FAIL"):
		return o, errNackMode
	}
	var ids command.Args
	for args = args[1:]; len(args) > 0; args = args[1:] {
		switch {
		case command.Is(args[0], "IDS") && len(args) > 1:
			n, ok := decimal.ParseInt(args[1])
			if !ok || n < 1 || n > math.MaxInt32 {
				return o, errNackNumIDs
			}
			if n > int64(len(args)-2) {
				return o, errNackMismatch
			}
			ids, args = args[2:2+n], args[1+n:]
		case command.Is(args[0], "RETRYCOUNT") && len(args) > 1:
			if o.retries, err = command.ParseInt(args[1]); err != nil {
				return o, err
			}
			if o.retries < 0 {
				return o, errNackRetryCount
			}
			args = args[1:]
		case command.Is(args[0], "FORCE"):
			o.force = true
		default:
			return o, errUnknownNackOption(args[0])
		}
	}
	if ids == nil {
		return o, errNackNoIDs
	}
	o.ids, err = parseStrictIDs(ids)
	return o, err
}

func cmdXNack(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	s, g, ok, err := groupToEdit(t, args[1], args[2])
	switch {
	case err != nil:
		return err
	case !ok:
		return errNoGroup(args[1], args[2])
	}
	o, err := parseNackOptions(args[3:])
	if err != nil {
		return err
	}
	if !t.Memory.Reserve(int(queueGrowth(g.Group))) {
		return resp.ErrWorkingMemory
	}
	op, n := consumerOp{t: t, key: args[1], group: args[2]}, 0
	for _, id := range o.ids {
		t.Spend(command.LookupSteps)
		p, pending := g.Find(id)
		if !pending && !(o.force && s.Has(id)) {
			continue
		}
		if o.retries >= 0 {
			p.Count = o.retries
		} else if o.silent && p.Count > 0 {
			p.Count--
		}
		createQueue(t, g)
		t.Spend(op.deliverySteps(g))
		g.Release(id, p.Count)
		limitIndexed(t, g)
		op.emitRelease(id, p.Count)
		n++
	}
	if n > 0 {
		markMetaChanged(t, args[1], "")
		t.Signal(args[1])
	}
	w.Int(int64(n))
	return nil
}

// createQueue gives g a claim queue if it has none, and charges for the work.
func createQueue(t *keyspace.Txn, g Editor) {
	if !g.HasQueue() {
		t.Spend(g.Pending() * command.ChangeSteps)
		g.CreateQueue()
	}
}

// indexSteps returns the cost of updating g's claim queue and the holder index for one entry.
func indexSteps(g *Group) int {
	return (2*command.BoolInt(g.HasQueue()) + command.BoolInt(g.Indexed())) * command.ChangeSteps
}

// queueGrowth returns the memory that createQueue adds.
func queueGrowth(g *Group) int64 {
	if g.HasQueue() {
		return 0
	}
	return QueueSize + QueuedSize*int64(g.Pending())
}

// nackGrowth accounts for the claim queue, and for the entries that FORCE makes pending.
func nackGrowth(v *keyspace.View, args command.Args) int64 {
	e, _ := v.Peek(args[1])
	s, ok := e.Value().(*Stream)
	if !ok {
		return 0
	}
	g, ok := s.Group(args[2])
	o, err := parseNackOptions(args[3:])
	switch {
	case !ok || err != nil:
		return 0
	case o.force:
		return queueGrowth(g) + int64(len(o.ids))*int64(g.pendingSize()+QueuedSize)
	}
	return queueGrowth(g)
}
