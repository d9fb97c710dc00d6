package set

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declSDiff = command.Command{
	Command: setsSpec("SDIFF", setUnionCost, "Returns the members of the first set that are in none of the others."),
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return writeResult(v, args, w, diffSets)
	},
	LegacySteps: command.LegacyDiff,
	CountVisits: command.DiffVisits,
}

var declSDiffStore = command.Command{
	Command:     setStoreSpec("SDIFFSTORE", setUnionCost, spec.OW, "Stores the members of the first set that are in none of the others."),
	Write:       storeResult(diffSets, "sdiffstore"),
	Repeats:     command.RedundantKeys,
	Grows:       func(v *keyspace.View, args command.Args) int64 { return setCopySize(v, args[2]) },
	Effects:     command.AsVerbatim,
	LegacySteps: command.LegacyDiff,
}

var declSInter = command.Command{
	Command:     setsSpec("SINTER", setInterCost, "Returns the members that several sets have in common."),
	Read:        cmdSInter,
	LegacySteps: command.LegacyInter,
	CountVisits: command.InterVisits,
}

func cmdSInter(v *keyspace.View, args command.Args, w *resp.Writer) error {
	sets, err := lookUpSets(v.Get, args[1:])
	if err != nil {
		return err
	}
	found := memberList{memory: v.Memory}
	intersect(v, sets, found.add)
	w.Set(found.n)
	found.write(w)
	return nil
}

var declSInterStore = command.Command{
	Command: setStoreSpec("SINTERSTORE", setInterCost, spec.RW, "Stores the members that several sets have in common."),
	Write:   storeResult(interSets, "sinterstore"),
	Repeats: command.RedundantKeys,
	Grows: func(v *keyspace.View, args command.Args) int64 {
		smallest := setCopySize(v, args[2])
		for _, key := range args[3:] {
			smallest = min(smallest, setCopySize(v, key))
		}
		return smallest
	},
	Effects:     command.AsVerbatim,
	LegacySteps: command.LegacyInter,
}

var declSUnion = command.Command{
	Command: setsSpec("SUNION", setUnionCost, "Returns the union of several sets."),
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return writeResult(v, args, w, unionSets)
	},
	LegacySteps: command.LegacyTotal,
}

var declSUnionStore = command.Command{
	Command: setStoreSpec("SUNIONSTORE", setUnionCost, spec.OW, "Stores the union of several sets."),
	Write:   storeResult(unionSets, "sunionstore"),
	Repeats: command.RedundantKeys,
	Grows: func(v *keyspace.View, args command.Args) (n int64) {
		for _, key := range args[2:] {
			n += setCopySize(v, key)
		}
		return n
	},
	Effects:     command.AsVerbatim,
	LegacySteps: command.LegacyTotal,
}

// setsSpec declares a command that returns a combination of sets.
func setsSpec(name, cost, summary string) spec.Command {
	return spec.Command{
		Name: name, Syntax: "key [key ...]",
		Group: spec.SetGroup, Keys: spec.AllKeys(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output_order"},
		Since: "1.0.0", Cost: cost, Summary: summary,
	}
}

// setStoreSpec declares a command that stores a combination of sets.
func setStoreSpec(name, cost string, how spec.KeyFlags, summary string) spec.Command {
	return spec.Command{
		Name: name, Syntax: "destination key [key ...]",
		Group: spec.SetGroup, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{spec.KeyAt(1, how|spec.Update), {Flags: spec.RO | spec.Access, Index: 2, Last: -1, Step: 1}},
		Since: "1.0.0", Cost: cost, Summary: summary,
	}
}

const (
	setInterCost = "O(N*M) at worst with N the number of members of the smallest set and M the number of sets"
	setUnionCost = "O(N) with N the number of members of all sets"
)

// setCopySize bounds the memory that the members at key would use in another set.
func setCopySize(v *keyspace.View, key []byte) int64 {
	if e, ok := v.Peek(key); ok {
		if s, is := e.Value().(*Set); is {
			return int64(s.Size() + s.ConversionGrowth())
		}
	}
	return 0
}

// setOp combines sets into result. A missing set is nil.
type setOp func(sets []*Set, result *Set, v *keyspace.View)

func writeResult(v *keyspace.View, args command.Args, w *resp.Writer, op setOp) error {
	sets, err := lookUpSets(v.Get, args[1:])
	if err != nil {
		return err
	}
	result := New(v.ScratchWorkspace())
	op(sets, result, v)
	if !v.Memory.Exceeded() {
		writeSet(w, result)
	}
	return nil
}

// storeResult returns a handler that stores the result of op at the first key. An empty result
// deletes the key.
func storeResult(op setOp, name string) func(*keyspace.Txn, command.Args, *resp.Writer) error {
	return func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		sets, err := lookUpSets(t.View.Get, args[2:])
		if err != nil {
			return err
		}
		result := New(t.Workspace())
		op(sets, result, &t.View)
		command.Store(t, command.Event{Class: keyspace.Sets, Name: name, Key: args[1]}, result, w)
		return nil
	}
}

// lookUpSets returns the sets at keys, using nil for a missing key.
func lookUpSets(get func(key []byte) (keyspace.Entry, bool), keys command.Args) ([]*Set, error) {
	sets := make([]*Set, len(keys))
	for i, key := range keys {
		e, ok := get(key)
		if !ok {
			continue
		}
		if sets[i], ok = e.Value().(*Set); !ok {
			return nil, resp.ErrWrongType
		}
	}
	return sets, nil
}

// is reports whether two sets from lookUpSets belong to one key. Each lookup of an inline set returns another
// Set for the same bytes.
func (s *Set) is(other *Set) bool {
	return s == other || len(s.small) > 0 && len(other.small) > 0 && &s.small[0] == &other.small[0]
}

// setLen is like s.Len but accepts nil.
func setLen(s *Set) int {
	if s == nil {
		return 0
	}
	return s.Len()
}

// intersect calls fn for each member common to all sets until fn returns false. It reorders sets.
func intersect(v *keyspace.View, sets []*Set, fn func(member []byte) bool) {
	slices.SortStableFunc(sets, func(a, b *Set) int { return setLen(a) - setLen(b) })
	if setLen(sets[0]) == 0 {
		return
	}
	sets[0].Each(func(member []byte) bool {
		if !command.ChargeVisit(v) {
			return false
		}
		for _, s := range sets[1:] {
			if !s.is(sets[0]) && !hasMember(v, s, member) {
				return true
			}
		}
		v.Spend(len(sets) / 8)
		return fn(member)
	})
}

func interSets(sets []*Set, result *Set, v *keyspace.View) {
	intersect(v, sets, func(member []byte) bool { return collect(v, result, member) })
}

// collect adds member to result and reports whether the command may continue.
func collect(v *keyspace.View, result *Set, member []byte) bool {
	v.Spend(command.HashSteps(member))
	size := result.Size()
	addMember(v, result, member)
	v.Memory.Reserve(result.Size() - size)
	return command.ChargeVisit(v)
}

func unionSets(sets []*Set, result *Set, v *keyspace.View) {
	for _, s := range sets {
		addAll(result, s, v)
	}
}

// addAll adds every member of src to dst. src may be nil.
func addAll(dst, src *Set, v *keyspace.View) {
	if setLen(src) > 0 {
		src.Each(func(member []byte) bool { return collect(v, dst, member) })
	}
}

// diffSets computes a set difference. It either looks up each member of the first set in the other
// sets, or removes the other sets' members from a copy of the first. It must choose the same
// algorithm as Redis, because the result's encoding can depend on the choice.
func diffSets(sets []*Set, result *Set, v *keyspace.View) {
	if prefersRemovals(sets) {
		removeMembers(sets, result, v)
	} else {
		eachDifferent(v, sets, func(member []byte) bool { return collect(v, result, member) })
	}
}

// prefersRemovals reports whether removeMembers computes a difference faster than eachDifferent.
func prefersRemovals(sets []*Set) bool {
	lookups, removals := 0, 0
	for _, s := range sets {
		if s != nil {
			lookups, removals = lookups+setLen(sets[0]), removals+s.Len()
		}
	}
	return lookups/2 > removals
}

// eachDifferent calls fn for each member that only the first set has, until fn returns false. It reorders the other sets.
func eachDifferent(v *keyspace.View, sets []*Set, fn func(member []byte) bool) {
	first := sets[0]
	if setLen(first) == 0 {
		return
	}
	others := slices.DeleteFunc(sets[1:], func(s *Set) bool { return s == nil })
	slices.SortStableFunc(others, func(a, b *Set) int { return b.Len() - a.Len() })
	first.Each(func(member []byte) bool {
		for _, s := range others {
			if s.is(first) {
				return false
			}
			if hasMember(v, s, member) {
				return command.ChargeVisit(v)
			}
		}
		return fn(member)
	})
}

func removeMembers(sets []*Set, result *Set, v *keyspace.View) {
	addAll(result, sets[0], v)
	for _, s := range sets[1:] {
		if setLen(s) == 0 {
			continue
		}
		s.Each(func(member []byte) bool {
			v.Spend(LookupSteps(result) + command.HashSteps(member))
			result.Delete(member)
			return result.Len() > 0 && command.ChargeVisit(v)
		})
	}
}

// memberList buffers members until the reply length is known.
type memberList struct {
	memory *workmem.Meter
	full   []pack.Seq
	last   pack.Seq
	n      int
}

// add appends a member, and reports whether there was memory for it.
func (l *memberList) add(member []byte) bool {
	const chunkSize = 64 << 10
	if !l.memory.Reserve(len(member) + 1) {
		return false
	}
	if len(l.last) >= chunkSize {
		l.full, l.last = append(l.full, l.last), nil
	}
	l.last = l.last.Append(member)
	l.n++
	return true
}

// write writes the members as bulk strings. The caller writes the array header.
func (l *memberList) write(w *resp.Writer) {
	for _, chunk := range l.full {
		writePacked(w, chunk)
	}
	writePacked(w, l.last)
}

func writePacked(w *resp.Writer, members pack.Seq) {
	for at := 0; at < len(members); {
		var member []byte
		member, at = members.Next(at)
		w.Bulk(member)
	}
}
