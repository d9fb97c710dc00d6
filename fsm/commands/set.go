package commands

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func setCommands() []Command {
	return []Command{
		// set.go
		declSAdd, declSCard, declSIsMember, declSMembers, declSMIsMember, declSMove, declSRem, declSScan,
		// set_random.go
		declSPop, declSRandMember,
		// set_algebra.go
		declSDiff, declSDiffStore, declSInter, declSInterCard, declSInterStore, declSUnion, declSUnionStore,
	}
}

var declSAdd = Command{
	Command: spec.Command{
		Name: "SADD", Syntax: "key member [member ...]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the number of members to add",
		Summary: "Adds members to a set, which is created if needed.",
	},
	Write:   cmdSAdd,
	Grows:   func(v *keyspace.View, args Args) int64 { return setConversionGrowth(v, args[1]) },
	Effects: asVerbatim,
}

func cmdSAdd(t *keyspace.Txn, args Args, w *resp.Writer) error {
	s, err := editOrCreateSet(t, args[1])
	if err != nil {
		return err
	}
	n := 0
	for _, member := range args[2:] {
		if addMember(&t.View, s, member) {
			n++
		}
	}
	replyChanges(t, event{keyspace.Sets, "sadd", args[1]}, n, w)
	return nil
}

// addMember adds a member to s, charges for the work, and reports whether the member is new.
func addMember(v *keyspace.View, s keyspace.SetValue, member []byte) bool {
	small, ints := s.Small(), s.Ints()
	added := s.Add(member, v.Limits().Set)
	if added {
		v.Spend(setChangeSteps(s))
	} else {
		v.Spend(setLookupSteps(s))
	}
	if small != s.Small() || ints != s.Ints() { // the set changed encoding
		v.Spend(s.Len() * setChangeSteps(s))
	}
	return added
}

// hasMember charges for a lookup and reports whether s contains member.
func hasMember(v *keyspace.View, s keyspace.SetValue, member []byte) bool {
	if v.Spend(setLookupSteps(s)); !s.Small() {
		v.Spend(hashSteps(member))
	}
	return s.Has(member)
}

// editOrCreateSet returns the set at key for writing, creating it if necessary.
func editOrCreateSet(t *keyspace.Txn, key []byte) (keyspace.SetValue, error) {
	s, ok, err := keyspace.Edit[keyspace.SetValue](t, key)
	if err == nil && !ok {
		s = t.NewSet()
		t.Set(key, s, 0)
	}
	return s, err
}

// setConversionGrowth bounds the growth of a set that changes encoding, excluding the new member.
func setConversionGrowth(v *keyspace.View, key []byte) int64 {
	if e, ok := v.Peek(key); ok {
		if s, is := e.Value().(keyspace.SetValue); is {
			return int64(s.ConversionGrowth())
		}
	}
	return 0
}

var declSCard = Command{
	Command: spec.Command{
		Name: "SCARD", Syntax: "key",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the number of members of a set.",
	},
	Read: length[keyspace.SetValue],
}

var declSIsMember = Command{
	Command: spec.Command{
		Name: "SISMEMBER", Syntax: "key member",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns whether a set has a member.",
	},
	Read: cmdSIsMember,
}

func cmdSIsMember(v *keyspace.View, args Args, w *resp.Writer) error {
	s, ok, err := keyspace.Find[keyspace.SetValue](v, args[1])
	if err != nil {
		return err
	}
	writeBool(w, ok && hasMember(v, s, args[2]))
	return nil
}

var declSMembers = Command{
	Command: spec.Command{
		Name: "SMEMBERS", Syntax: "key",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output_order"},
		Since: "1.0.0", Cost: "O(N) with N the number of members",
		Summary: "Returns all members of a set.",
	},
	Read: cmdSMembers,
}

func cmdSMembers(v *keyspace.View, args Args, w *resp.Writer) error {
	s, ok, err := keyspace.Find[keyspace.SetValue](v, args[1])
	switch {
	case err != nil:
		return err
	case ok:
		writeSet(w, s)
	default:
		w.Set(0)
	}
	return nil
}

var declSMIsMember = Command{
	Command: spec.Command{
		Name: "SMISMEMBER", Syntax: "key member [member ...]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "6.2.0", Cost: "O(N) with N the number of members asked about",
		Summary: "Returns whether each given member is in a set.",
	},
	Read: cmdSMIsMember,
}

func cmdSMIsMember(v *keyspace.View, args Args, w *resp.Writer) error {
	s, ok, err := keyspace.Find[keyspace.SetValue](v, args[1])
	if err != nil {
		return err
	}
	w.Array(len(args) - 2)
	for _, member := range args[2:] {
		writeBool(w, ok && hasMember(v, s, member))
	}
	return nil
}

var declSMove = Command{
	Command: spec.Command{
		Name: "SMOVE", Syntax: "source destination member",
		Group: spec.SetGroup, Flags: spec.Fast,
		Keys:  []spec.KeySpec{spec.KeyAt(1, spec.RW|spec.Access|spec.Delete), spec.KeyAt(2, spec.RW|spec.Insert)},
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Moves a member from one set to another.",
	},
	Write:   cmdSMove,
	Grows:   func(v *keyspace.View, args Args) int64 { return setConversionGrowth(v, args[2]) },
	Effects: asVerbatim,
}

func cmdSMove(t *keyspace.Txn, args Args, w *resp.Writer) error {
	from, to, member := args[1], args[2], args[3]
	sets, err := lookUpSets(t.Get, Args{from, to})
	switch {
	case !t.Exists(from): // the destination's type is not checked
		w.Int(0)
		return nil
	case err != nil:
		return err
	case !hasMember(&t.View, sets[0], member):
		w.Int(0)
		return nil
	case !bytes.Equal(from, to):
		source, _, _ := keyspace.Edit[keyspace.SetValue](t, from)
		t.Spend(setChangeSteps(source))
		source.Delete(member)
		markChanged(t, event{keyspace.Sets, "srem", from})
		target, err := editOrCreateSet(t, to)
		if err != nil {
			return err
		}
		if addMember(&t.View, target, member) {
			markChanged(t, event{keyspace.Sets, "sadd", to})
		} else if t.ClusterVersion < feature.Blocking {
			t.Changed(to)
		}
	}
	w.Int(1)
	return nil
}

var declSRem = Command{
	Command: spec.Command{
		Name: "SREM", Syntax: "key member [member ...]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the number of members to remove",
		Summary: "Removes members of a set. Deletes the key if no members remain.",
	},
	Write:   deleteMembers(event{class: keyspace.Sets, name: "srem"}, setLookupSteps, setChangeSteps),
	Effects: asVerbatim,
}

var declSScan = Command{
	Command: spec.Command{
		Name: "SSCAN", Syntax: "key cursor [MATCH pattern] [COUNT count]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "2.8.0", Cost: "O(log N + COUNT) for every call with N the number of members",
		Summary: "Iterates over the members of a set.",
	},
	Read:        cmdSScan,
	LegacySteps: legacyMemberScan,
}

func cmdSScan(v *keyspace.View, args Args, w *resp.Writer) error {
	s, o, ok, err := startScan[keyspace.SetValue](v, args, w)
	if !ok {
		return err
	}
	found := memberList{memory: v.Memory}
	next := s.Scan(o.cursor, int(o.count), func(member []byte) {
		v.Spend(scanSteps)
		if !o.hasPattern || matches(v, o.pattern, member) {
			found.add(member)
		}
	})
	w.BulkString(strconv.FormatUint(next, 10))
	w.Array(found.n)
	found.write(w)
	return nil
}

// writeSet writes all members of s as a RESP3 set.
func writeSet(w *resp.Writer, s keyspace.SetValue) {
	w.Set(s.Len())
	s.Each(func(member []byte) bool {
		w.Bulk(member)
		return true
	})
}
