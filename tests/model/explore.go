package model

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/tests/model/search"
)

// Explore visits all states breadth first, stopping at the first invariant violation.
func (m Model) Explore() search.Result {
	return search.Space[state, step]{
		First: m.first(),
		Next: func(s *state, visit func(step, state, string)) {
			m.next(s, func(st step, t state) {
				broken := m.settle(&t)
				visit(st, t, broken)
			})
		},
		Check:  m.check,
		Format: func(st step, s *state) string { return fmt.Sprintf("%-66s%s", st, s) },
	}.Explore()
}

func (st step) String() string {
	text := fmt.Sprintf("%c %s", 'A'+st.node, st.does)
	if msg := st.msg; msg.kind != none {
		name := [...]string{"", "RequestVote", "vote", "AppendEntries", "acknowledgement", "index"}[msg.kind]
		text += fmt.Sprintf(" %s %c>%c", name, 'A'+msg.from, 'A'+msg.to)
	}
	return text
}

// String formats each node like "A leader t2 c1 [1 2:AB 2?]": term, commit index, and entry terms.
// Configuration entries list their voters, and a question mark denotes an entry that is not
// durable.
func (s *state) String() string {
	var parts []string
	for i, n := range s.nodes {
		var entries []string
		for k, e := range n.log.entries[:n.log.last] {
			text := fmt.Sprint(e.term(), [...]string{"", ":A", ":B", ":AB", ":C", ":AC", ":BC", ":ABC"}[e.voters()])
			if k >= int(n.durable) {
				text += "?"
			}
			entries = append(entries, text)
		}
		role := [...]string{"", " candidate", " leader"}[n.role]
		parts = append(parts, fmt.Sprintf("%c%s t%d c%d %v", 'A'+i, role, n.term, n.commit, entries))
	}
	return strings.Join(parts, ", ")
}
