package str

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/hll"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func hyperLogLogCommands() []command.Command {
	return []command.Command{declPFAdd, declPFCount, declPFDebug, declPFMerge, declPFSelfTest}
}

var declPFAdd = command.Command{
	Command: spec.Command{
		Name: "PFADD", Syntax: "key [element [element ...]]",
		Group: spec.HyperLogLog, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast,
		Since: "2.8.9", Cost: "O(1) for each element",
		Summary: "Adds elements to a HyperLogLog, which is created if needed.",
	},
	Write:   cmdPFAdd,
	Grows:   pfAddGrowth,
	Effects: command.AsVerbatim,
}

// pfAddGrowth returns the size of a dense HyperLogLog if the call may convert the value to that
// encoding. Otherwise it returns 0, because a sparse value grows by less than the size of the
// arguments.
func pfAddGrowth(v *keyspace.View, args command.Args) int64 {
	size, limit := 0, sparseLimit(v)
	if e, ok := v.Peek(args[1]); ok {
		text, _ := e.Text()
		if size = text.Len(); size == hll.DenseSize {
			return 0
		}
	}
	dense := size+hll.MaxSparseGrowth*len(args) > limit
	for _, element := range args[2:] {
		if _, rank := hll.Place(element); rank > hll.MaxSparseRank {
			dense = true
		}
	}
	if dense {
		return command.StringCost(hll.DenseSize)
	}
	return 0
}

func cmdPFAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	e, ok := t.Get(args[1])
	var b []byte
	if !ok {
		b = hll.New()
	} else {
		text, isText := e.Text()
		switch {
		case !isText:
			return resp.ErrWrongType
		case !isHLL(text):
			return errNotHLL
		case hll.Dense(text.Chunk(0)):
			return addToDense(t, args, w)
		}
		t.Spend(command.CopySteps(text.Len()))
		if !t.Memory.Reserve(2 * text.Len()) {
			return resp.ErrWorkingMemory
		}
		b = t.Hold(text)
	}
	changed := !ok
	for _, element := range args[2:] {
		var raised bool
		var err error
		if err = command.Prepay(&t.View, sparseAddSteps(b)); err != nil {
			return err
		}
		if b, raised, err = hll.Add(b, element, sparseLimit(&t.View)); err != nil {
			return errCorruptHLL
		}
		changed = changed || raised
	}
	if changed {
		t.SetString(args[1], b, e.ExpireAt())
		t.Notify(keyspace.Strings, "pfadd", args[1])
	}
	command.WriteBool(w, changed)
	return nil
}

// addToDense updates a dense HyperLogLog in place, writing only the changed bytes of its 12 KiB.
func addToDense(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	changed := false
	write := func(p hll.Patch) error {
		_, err := t.WriteString(args[1], p.Offset, p.Bytes)
		return err
	}
	for _, element := range args[2:] {
		p, ok := hll.Raise(denseHLL(t, args[1]), element)
		if !ok {
			continue
		}
		changed = true
		t.Spend(command.ChangeSteps)
		if err := write(p); err != nil {
			return err
		}
	}
	if changed {
		if err := write(hll.Invalidate(denseHLL(t, args[1]))); err != nil {
			return err
		}
		t.Notify(keyspace.Strings, "pfadd", args[1])
	}
	command.WriteBool(w, changed)
	return nil
}

// denseHLL returns the dense HyperLogLog at key, which always fits in one chunk. It is valid until
// the key is next written.
func denseHLL(t *keyspace.Txn, key []byte) []byte {
	text, _, _ := t.String(key)
	return text.Chunk(0)
}

var declPFCount = command.Command{
	Command: spec.Command{
		Name: "PFCOUNT", Syntax: "key [key ...]",
		PausedAsWrite: true,
		Group:         spec.HyperLogLog,
		Keys: []spec.KeySpec{{
			Flags: spec.RW | spec.Access, Index: 1, Last: -1, Step: 1,
			Notes: "RW because it may change the internal representation of the key, and propagate to replicas",
		}},
		Since: "2.8.9", Cost: "O(N) with N the number of keys, some tens of microseconds for each",
		Summary: "Estimates how many distinct elements were added to one or more HyperLogLogs.",
	},
	Read:          cmdPFCount,
	WritesInRedis: true,
	LegacySteps:   command.LegacyTotal,

	OneValueAtATime: true,
}

func cmdPFCount(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if len(args) == 2 {
		n, err := countOne(v, args[1])
		if err == nil {
			w.Int(int64(n))
		}
		return err
	}
	var union hll.Union
	for _, key := range args[1:] {
		b, err := findHLL(v, key)
		switch {
		case err != nil:
			return err
		case b != nil && union.Merge(b) != nil:
			return errCorruptHLL
		}
		v.Spend(registersSteps(b))
	}
	v.Spend(denseSteps)
	w.Int(int64(union.Count()))
	return nil
}

// countOne returns the cardinality estimate of key, or 0 if the key is missing. Redis caches the
// estimate inside the value. Here a read must not modify the keyspace, so the estimate goes in the
// View's cache.
func countOne(v *keyspace.View, key []byte) (n uint64, err error) {
	e, ok := v.Get(key)
	if !ok {
		return 0, nil
	}
	if v.Cache != nil {
		if n, ok := v.Cache.Get(e.Version()); ok {
			return n, nil
		}
	}
	text, ok := e.Text()
	if !ok {
		return 0, resp.ErrWrongType
	}
	b, err := hllBytes(v, text)
	if err != nil {
		return 0, err
	}
	v.Spend(registersSteps(b))
	if n, err = hll.Count(b); err != nil {
		return 0, errCorruptHLL
	}
	if v.Cache != nil {
		v.Cache.Put(e.Version(), n)
	}
	return n, nil
}

var declPFDebug = command.Command{
	Command: spec.Command{
		Name: "PFDEBUG", Syntax: "subcommand key",
		Group: spec.HyperLogLog, Keys: []spec.KeySpec{spec.KeyAt(2, spec.RW|spec.Access)}, Flags: spec.DenyOOM | spec.Admin,
		Since: "2.8.9", Cost: "O(1)",
		Summary: "Shows how a HyperLogLog is stored (GETREG, DECODE, ENCODING), or makes it dense (TODENSE).",
	},
	Write:   cmdPFDebug,
	Grows:   func(*keyspace.View, command.Args) int64 { return command.StringCost(hll.DenseSize) },
	Effects: command.AsValues,
}

func cmdPFDebug(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	text, ok, err := t.String(args[2])
	if err != nil {
		return err
	}
	if !ok {
		return errNoSuchHLL
	}
	b, err := hllBytes(&t.View, text)
	if err != nil {
		return err
	}
	dense := hll.Dense(b)
	switch {
	case command.Is(args[1], "GETREG"):
		t.Spend(10 * denseSteps)
		if b, err = makeDense(t, args[2], b); err != nil {
			return err
		}
		return writeRegisters(b, w)
	case command.Is(args[1], "DECODE"):
		if dense {
			return errHLLNotSparse
		}
		t.Spend(2 * len(b))
		runs, err := hll.Decode(b)
		if err != nil {
			return errCorruptHLL
		}
		w.BulkString(runs)
	case command.Is(args[1], "ENCODING") && dense:
		w.Simple("dense")
	case command.Is(args[1], "ENCODING"):
		w.Simple("sparse")
	case command.Is(args[1], "TODENSE"):
		if _, err = makeDense(t, args[2], b); err != nil {
			return err
		}
		command.WriteBool(w, !dense)
	default:
		return errUnknownPFDebug(args[1])
	}
	return nil
}

// makeDense returns b in the dense encoding, storing it if it had to be converted.
func makeDense(t *keyspace.Txn, key, b []byte) ([]byte, error) {
	if hll.Dense(b) {
		return b, nil
	}
	t.Spend(registersSteps(b))
	b, err := hll.ToDense(b)
	if err != nil {
		return nil, errCorruptHLL
	}
	storeHLL(t, key, b)
	return b, nil
}

func writeRegisters(b []byte, w *resp.Writer) error {
	ranks, err := hll.Registers(b)
	if err != nil {
		return errCorruptHLL
	}
	w.Array(len(ranks))
	for _, rank := range ranks {
		w.Int(int64(rank))
	}
	return nil
}

var declPFMerge = command.Command{
	Command: spec.Command{
		Name: "PFMERGE", Syntax: "destkey sourcekey [sourcekey ...]", Arity: -2, // the sources are optional
		Group: spec.HyperLogLog, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{spec.KeyAt(1, spec.RW|spec.Access|spec.Insert), {Flags: spec.RO | spec.Access, Index: 2, Last: -1, Step: 1}},
		Since: "2.8.9", Cost: "O(N) with N the number of keys, some tens of microseconds for each",
		Summary: "Merges HyperLogLogs into the destination key.",
	},
	Write:       cmdPFMerge,
	Repeats:     command.RedundantKeys,
	Grows:       func(*keyspace.View, command.Args) int64 { return command.StringCost(hll.DenseSize) },
	Effects:     command.AsValues,
	LegacySteps: command.LegacyTotal,

	OneValueAtATime: true,
}

func cmdPFMerge(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	var union hll.Union
	result, longest := hll.New(), 0
	for i, key := range args[1:] {
		b, err := findHLL(&t.View, key)
		switch {
		case err != nil:
			return err
		case b == nil:
			continue
		case union.Merge(b) != nil:
			return errCorruptHLL
		case i == 0:
			result = append([]byte(nil), b...)
		}
		t.Spend(registersSteps(b))
		longest = max(longest, len(b))
	}
	t.Spend(denseSteps + min(2*longest, 5*denseSteps))
	result, err := union.Into(result, sparseLimit(&t.View))
	if err != nil {
		return errCorruptHLL
	}
	storeHLL(t, args[1], result)
	t.Notify(keyspace.Strings, "pfadd", args[1])
	w.OK()
	return nil
}

var declPFSelfTest = command.Command{
	Command: spec.Command{
		Name: "PFSELFTEST", Group: spec.HyperLogLog, Flags: spec.Admin,
		Since: "2.8.9", Cost: "Some milliseconds.",
		Summary: "Tests the registers and the estimates of HyperLogLogs.",
	},
	Steps: 150_000,
	Plain: func(_ command.Args, w *resp.Writer) error {
		if err := hll.SelfTest(); err != nil {
			return resp.Errorf("TESTFAILED %v", err)
		}
		w.OK()
		return nil
	},
}

// denseSteps is the cost of one pass over all registers.
const denseSteps = 1000

// registersSteps returns the cost of reading the registers of b, which may be nil.
func registersSteps(b []byte) int { return min(len(b)/3, denseSteps) }

// sparseAddSteps returns the cost of adding an element, which takes a linear search in the sparse
// encoding.
func sparseAddSteps(b []byte) int {
	if hll.Dense(b) {
		return 0
	}
	return len(b) / 16
}

func isHLL(text keyspace.Text) bool { return hll.Valid(text.Chunk(0), text.Len()) }

// findHLL returns the HyperLogLog at key, or nil if the key is missing.
func findHLL(v *keyspace.View, key []byte) ([]byte, error) {
	text, ok, err := v.String(key)
	if err != nil || !ok {
		return nil, err
	}
	return hllBytes(v, text)
}

// hllBytes validates a HyperLogLog and returns it as one slice, valid until the key is next
// written.
func hllBytes(v *keyspace.View, text keyspace.Text) ([]byte, error) {
	if !isHLL(text) {
		return nil, errNotHLL
	}
	if text.Len() > hll.DenseSize { // oversized values are probably corrupt, and flatten must copy them
		v.Spend(command.CopySteps(text.Len()))
		if !v.Memory.Reserve(2 * text.Len()) { // a write stores another copy
			return nil, resp.ErrWorkingMemory
		}
	}
	return text.Bytes(), nil
}

// storeHLL replaces the value of key, preserving its expiry.
func storeHLL(t *keyspace.Txn, key, b []byte) {
	var expireAt keyspace.Deadline
	if e, ok := t.Get(key); ok {
		expireAt = e.ExpireAt()
	}
	t.SetString(key, b, expireAt)
}
