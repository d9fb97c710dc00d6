package typetest

import (
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/snapshot"
)

// inlineMembers is enough members for every sample to outgrow keyspace.MaxInlineSize.
const inlineMembers = 110

// A value that grows out of its record and shrinks back behaves like one that is never inline. At every size it
// survives a rollback, leaves an open snapshot alone, and is stored as it is after a reload.
func (s *subject) inlineStorage() {
	if !s.row.Inlines || s.size != sizes[0] {
		return
	}
	rows := slices.Clone(s.Types().Rows())
	for i := range rows {
		rows[i].Inlines = false
	}
	plain := newNode(datatype.NewTable(rows...), s.name, s.ahead, feature.Newest)
	plain.replay(s.node, len(s.log))
	var forms []bool
	both := func(commands []entry.Command) {
		s.rollBack(commands)
		plain.replay(s.node, len(s.log))
		before, open := encode(s.Snapshot()), s.Snapshot()
		same("the replies", s.do(commands...), plain.do(commands...))
		same("an open snapshot", encode(open), before)
		forms = append(forms, s.sameAsObjects(plain))
	}
	const stride = 5
	for _, change := range []string{s.add, s.drain} {
		for from := 1; from <= inlineMembers; from += stride {
			var commands []entry.Command
			for i := range stride {
				commands = append(commands, s.expand(change, "grown", from+i)...)
			}
			both(commands)
		}
	}
	if forms = slices.Compact(forms); len(forms) < 3 || !forms[0] || !forms[2] {
		fail("the value was inline in turn: %v", forms)
	}
	both(parse("PERSIST k; COPY k copy; RENAME copy grown; PEXPIRE grown 100000; MOVE k 1"))
	for range 3 {
		both(s.someEdits("grown"))
	}
}

// rollBack runs commands in a transaction that then exceeds a limit.
func (s *subject) rollBack(commands []entry.Command) {
	size := s.Bytes()
	reply := s.apply(entry.Proposal{Atomic: true, Commands: slices.Concat(commands, parse("SETRANGE huge 500000000 x"))})
	if !strings.HasPrefix(reply, "-") || s.Bytes() != size {
		fail("the transaction replied %.100q and left %d bytes, want an error and %d", reply, s.Bytes(), size)
	}
}

// sameAsObjects compares s with a node that inlines nothing, and reports whether the key "grown" is inline.
func (s *subject) sameAsObjects(plain *node) (inline bool) {
	data := encode(s.Snapshot())
	same("the snapshot without inlining", data, encode(plain.Snapshot()))
	loaded, err := snapshot.Read(strings.NewReader(data), s.Types().Storage())
	must(err)
	if loaded.Space.Bytes() != s.Bytes() || s.Bytes() > plain.Bytes() {
		fail("%d bytes, but %d after loading and %d without inlining", s.Bytes(), loaded.Space.Bytes(), plain.Bytes())
	}
	if loaded.Space.SetInlineSizes(false); loaded.Space.Bytes() != plain.Bytes() {
		fail("%d bytes in older cluster versions, but %d without inlining", loaded.Space.Bytes(), plain.Bytes())
	}
	e, _ := loaded.Space.View(0, keyspace.Instant{}).Peek([]byte("grown"))
	if e.Inline() {
		if _, tag, _ := e.Value().(keyspace.Inlinable).Inline(); tag < 0 || tag > keyspace.MaxTag {
			fail("the tag is %d", tag)
		}
	}
	return e.Inline()
}

// A value arrives whole if it enters and leaves its record between two passes of a slot move.
func (s *subject) movesAcrossInlineLimit() {
	from, to := newNode(s.Types(), shard.Home, 0, feature.Newest), s.other()
	change := func(text string, first, last int) {
		for i := first; i <= last; i++ {
			from.do(s.expand(text, "k", i)...)
		}
	}
	oldest, newest := 1, inlineMembers
	change(s.add, oldest, newest)
	var want string
	from.moveAll(to, func() {
		change(s.drain, oldest, newest-3)
		change(s.add, newest+1, newest+inlineMembers-3)
		oldest, newest = newest-2, newest+inlineMembers-3
		want = from.content("k")
	})
	same("the value after member "+strconv.Itoa(newest), to.content("k"), want)
}
