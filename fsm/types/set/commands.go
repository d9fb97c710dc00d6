package set

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func commands() []command.Command {
	return []command.Command{
		// commands.go
		declSAdd, declSCard, declSIsMember, declSMembers, declSMIsMember, declSMove, declSRem, declSScan,
		// commands_random.go
		declSPop, declSRandMember,
		// commands_algebra.go
		declSDiff, declSDiffStore, declSInter, declSInterStore, declSUnion, declSUnionStore,
		// commands_count.go
		declSDiffCard, declSInterCard, declSUnionCard,
	}
}

var declSAdd = command.Command{
	Command: spec.Command{
		Name: "SADD", Syntax: "key member [member ...]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the number of members to add",
		Summary: "Adds members to a set, which is created if needed.",
	},
	Write:   cmdSAdd,
	Grows:   func(v *keyspace.View, args command.Args) int64 { return setConversionGrowth(v, args[1]) },
	Effects: command.AsVerbatim,
}

func cmdSAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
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
	command.ReplyChanges(t, command.Event{Class: keyspace.Sets, Name: "sadd", Key: args[1]}, n, w)
	return nil
}

// addMember adds a member to s, charges for the work, and reports whether the member is new.
func addMember(v *keyspace.View, s *Set, member []byte) bool {
	small, ints := s.Small(), s.Ints()
	added := s.Add(member, LimitsAt(v))
	if added {
		v.Spend(changeSteps(s))
	} else {
		v.Spend(LookupSteps(s))
	}
	if small != s.Small() || ints != s.Ints() { // the set changed encoding
		v.Spend(s.Len() * changeSteps(s))
	}
	return added
}

// hasMember charges for a lookup and reports whether s contains member.
func hasMember(v *keyspace.View, s *Set, member []byte) bool {
	if v.Spend(LookupSteps(s)); !s.Small() {
		v.Spend(command.HashSteps(member))
	}
	return s.Has(member)
}

// editOrCreateSet returns the set at key for writing, creating it if necessary.
func editOrCreateSet(t *keyspace.Txn, key []byte) (*Set, error) {
	s, ok, err := keyspace.Edit[*Set](t, key)
	if err == nil && !ok {
		s = New(t.Workspace())
		t.Set(key, s, 0)
	}
	return s, err
}

// setConversionGrowth bounds the growth of a set that changes encoding, excluding the new member.
func setConversionGrowth(v *keyspace.View, key []byte) int64 {
	if e, ok := v.Peek(key); ok {
		if s, is := e.Value().(*Set); is {
			return int64(s.ConversionGrowth())
		}
	}
	return 0
}

var declSCard = command.Command{
	Command: spec.Command{
		Name: "SCARD", Syntax: "key",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the number of members of a set.",
	},
	Read: command.Length[*Set],
}

var declSIsMember = command.Command{
	Command: spec.Command{
		Name: "SISMEMBER", Syntax: "key member",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns whether a set has a member.",
	},
	Read: cmdSIsMember,
}

func cmdSIsMember(v *keyspace.View, args command.Args, w *resp.Writer) error {
	s, ok, err := keyspace.Find[*Set](v, args[1])
	if err != nil {
		return err
	}
	command.WriteBool(w, ok && hasMember(v, s, args[2]))
	return nil
}

var declSMembers = command.Command{
	Command: spec.Command{
		Name: "SMEMBERS", Syntax: "key",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output_order"},
		Since: "1.0.0", Cost: "O(N) with N the number of members",
		Summary: "Returns all members of a set.",
	},
	Read: cmdSMembers,
}

func cmdSMembers(v *keyspace.View, args command.Args, w *resp.Writer) error {
	s, ok, err := keyspace.Find[*Set](v, args[1])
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

var declSMIsMember = command.Command{
	Command: spec.Command{
		Name: "SMISMEMBER", Syntax: "key member [member ...]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "6.2.0", Cost: "O(N) with N the number of members asked about",
		Summary: "Returns whether each given member is in a set.",
	},
	Read: cmdSMIsMember,
}

func cmdSMIsMember(v *keyspace.View, args command.Args, w *resp.Writer) error {
	s, ok, err := keyspace.Find[*Set](v, args[1])
	if err != nil {
		return err
	}
	w.Array(len(args) - 2)
	for _, member := range args[2:] {
		command.WriteBool(w, ok && hasMember(v, s, member))
	}
	return nil
}

var declSMove = command.Command{
	Command: spec.Command{
		Name: "SMOVE", Syntax: "source destination member",
		Group: spec.SetGroup, Flags: spec.Fast,
		Keys:  []spec.KeySpec{spec.KeyAt(1, spec.RW|spec.Access|spec.Delete), spec.KeyAt(2, spec.RW|spec.Insert)},
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Moves a member from one set to another.",
	},
	Write:   cmdSMove,
	Grows:   func(v *keyspace.View, args command.Args) int64 { return setConversionGrowth(v, args[2]) },
	Effects: command.AsVerbatim,
}

func cmdSMove(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	from, to, member := args[1], args[2], args[3]
	sets, err := lookUpSets(t.Get, command.Args{from, to})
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
		source, _, _ := keyspace.Edit[*Set](t, from)
		t.Spend(changeSteps(source))
		source.Delete(member)
		command.MarkChanged(t, command.Event{Class: keyspace.Sets, Name: "srem", Key: from})
		target, err := editOrCreateSet(t, to)
		if err != nil {
			return err
		}
		if addMember(&t.View, target, member) {
			command.MarkChanged(t, command.Event{Class: keyspace.Sets, Name: "sadd", Key: to})
		} else if t.ClusterVersion < feature.Blocking {
			t.Changed(to)
		}
	}
	w.Int(1)
	return nil
}

var declSRem = command.Command{
	Command: spec.Command{
		Name: "SREM", Syntax: "key member [member ...]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the number of members to remove",
		Summary: "Removes members of a set. Deletes the key if no members remain.",
	},
	Write:       command.DeleteMembers(command.Event{Class: keyspace.Sets, Name: "srem"}, LookupSteps, changeSteps),
	Effects:     command.AsVerbatim,
	OnlyDeletes: true,
}

var declSScan = command.Command{
	Command: spec.Command{
		Name: "SSCAN", Syntax: "key cursor [MATCH pattern] [COUNT count]",
		Group: spec.SetGroup, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "2.8.0", Cost: "O(log N + COUNT) for every call with N the number of members",
		Summary: "Iterates over the members of a set.",
	},
	Read:        cmdSScan,
	LegacySteps: command.LegacyMemberScan,
	Selects:     command.ScannedMembers,
}

func cmdSScan(v *keyspace.View, args command.Args, w *resp.Writer) error {
	s, o, ok, err := command.StartScan[*Set](v, args, w)
	if !ok {
		return err
	}
	found := memberList{memory: v.Memory}
	visit := func(member []byte) {
		v.Spend(command.ScanSteps)
		if !o.HasPattern || command.Matches(v, o.Pattern, member) {
			found.add(member)
		}
	}
	next := command.ScanPage(v, &o, func(from uint64, count int) uint64 { return s.Scan(from, count, visit) })
	w.BulkString(next)
	w.Array(found.n)
	found.write(w)
	return nil
}

// writeSet writes all members of s as a RESP3 set.
func writeSet(w *resp.Writer, s *Set) {
	w.Set(s.Len())
	s.Each(func(member []byte) bool {
		w.Bulk(member)
		return true
	})
}
