package list

import (
	"bytes"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	howManySyntax = "[<COUNT count | EXACTLY exactly> <OBO | BULK>]"
	moveManyCost  = "O(N) with N the number of elements moved"
)

var declBLMoveM = command.Command{
	Command: spec.Command{
		Name: "BLMOVEM", Syntax: "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout " + howManySyntax,
		AwaitsFirstKey: true,
		Group:          spec.List, Keys: moveKeys(), Flags: spec.DenyOOM | spec.Blocking,
		Since: "8.10.0", Cost: moveManyCost,
		Summary: "Moves several elements from one end of a list to one end of another list. Blocks until enough are available.",
	},
	From: feature.Redis810,
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		m, err := parseMoveMany(args, args[6:])
		if err == nil {
			err = command.CheckTimeout(&t.View, args[5])
		}
		if err != nil {
			return err
		}
		return m.run(t, w)
	},
	Waits: command.WaitsBy(func(args command.Args, maxTimeout int64) (w command.Wait, err error) {
		m, err := parseMoveMany(args, args[6:])
		if err != nil {
			return w, err
		}
		w, err = waitsToMove(args[:6], maxTimeout)
		w.MinLen, w.Moves = m.minLen, m.count
		return w, err
	}),
	Effects: command.ByHandler,
}

var declLMoveM = command.Command{
	Command: spec.Command{
		Name: "LMOVEM", Syntax: "source destination <LEFT | RIGHT> <LEFT | RIGHT> " + howManySyntax,
		Group: spec.List, Keys: moveKeys(), Flags: spec.DenyOOM,
		Since: "8.10.0", Cost: moveManyCost,
		Summary: "Moves several elements from one end of a list to one end of another list, one by one or as a block.",
	},
	From: feature.Redis810,
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		m, err := parseMoveMany(args, args[5:])
		if err != nil {
			return err
		}
		return m.run(t, w)
	},
	Effects: command.ByHandler,
}

// moveMany pops several elements, and then pushes them all.
type moveMany struct {
	move
	count  int
	minLen int  // with EXACTLY, a shorter source stays as it is
	bulk   bool // the elements keep their order, instead of being pushed in pop order
}

// parseMoveMany parses the arguments that LMOVEM and BLMOVEM share. howMany is the optional last part of args.
func parseMoveMany(args, howMany command.Args) (m moveMany, err error) {
	m.count = 1
	if m.move, err = parseMove(args); err != nil || len(howMany) == 0 {
		return m, err
	}
	exactly := command.Is(howMany[0], "EXACTLY")
	if len(howMany) != 3 || !exactly && !command.Is(howMany[0], "COUNT") {
		return m, resp.ErrSyntax
	}
	count, err := command.ParseIntMin(howMany[1], 1, resp.ErrCount)
	if err != nil {
		return m, err
	}
	if m.count = int(min(count, math.MaxInt)); exactly {
		m.minLen = m.count
	}
	if m.bulk = command.Is(howMany[2], "BULK"); !m.bulk && !command.Is(howMany[2], "OBO") {
		return m, resp.ErrSyntax
	}
	return m, nil
}

func (m moveMany) run(t *keyspace.Txn, w *resp.Writer) error {
	src, ok, err := keyspace.Edit[*List](t, m.from)
	if err != nil {
		return err
	}
	if !ok || src.Len() < m.minLen {
		t.Empty = true
		w.NullArray()
		return nil
	}
	dst, exists, err := keyspace.Edit[*List](t, m.to)
	if err != nil {
		return err
	}
	elements := m.copyElements(&t.View, src)
	if t.Exhausted() {
		return command.MemoryError(&t.View)
	}
	if m.bulk && m.fromLast == m.toLast {
		slices.Reverse(elements)
	}
	if !exists {
		dst = new(List)
		t.Set(m.to, dst, 0)
	}
	n, drained := len(elements), len(elements) == src.Len()
	first := command.BoolInt(m.fromLast) * (src.Len() - n)
	src.Delete(first, first+n)
	for _, element := range elements {
		m.push(dst, element)
	}
	gone := !bytes.Equal(m.from, m.to) && t.Changed(m.from)
	markGrown(t, pushEvent(m.to, m.toLast), exists)
	command.Notify(t, popEvent(m.from, m.fromLast), gone)
	m.emit(t, elements, drained)

	if !m.toLast { // the reply has the order of the destination
		slices.Reverse(elements)
	}
	w.Array(n)
	for _, element := range elements {
		w.Bulk(element)
	}
	return nil
}

// copyElements returns the elements to move in pop order, and charges for the whole move. The result is incomplete if v is
// exhausted.
func (m moveMany) copyElements(v *keyspace.View, src *List) (elements [][]byte) {
	n := min(m.count, src.Len())
	if !v.Memory.Reserve(n * command.SliceBytes) {
		return nil
	}
	elements = make([][]byte, 0, n)
	add := func(element []byte) bool {
		if !v.Memory.Reserve(len(element)+len(element)/8+command.WordBytes) || !command.ReserveReply(v, len(element)+command.BulkOverhead) {
			return false
		}
		v.Spend(command.LookupSteps + 2*command.CopySteps(len(element)))
		command.SpendOnReply(v, 2*len(element))
		elements = append(elements, bigcopy.Clone(element))
		return command.ChargeVisit(v) && len(elements) < n
	}
	if m.fromLast {
		src.Descend(src.Len()-1, add)
	} else {
		src.Ascend(0, add)
	}
	return elements
}

// emit records the move's effects as a pop and pushes, which a Redis before 8.10 understands. elements are in push
// order. drained is set if the pop took all elements.
func (m moveMany) emit(t *keyspace.Txn, elements [][]byte, drained bool) {
	if t.Effects() == nil {
		return
	}
	pop, pushes := "LPOP", command.MemberBatch{Txn: t, Name: "LPUSH", Key: m.to, Type: TypeID}
	if m.fromLast {
		pop = "RPOP"
	}
	if m.toLast {
		pushes.Name = "RPUSH"
	}
	t.Effect(pop, m.from, TypeID).Int(int64(len(elements)))
	for _, element := range elements {
		pushes.Add(element)
	}
	// On a replica, the pop has emptied and so deleted the key. The pushes create it again, but without its deadline.
	if drained && bytes.Equal(m.from, m.to) {
		if e, _ := t.Get(m.to); e.ExpireAt() != 0 {
			t.Effect("PEXPIREAT", m.to, TypeID).Int(t.ByWall(e.ExpireAt()))
		}
	}
}
