package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// Result is what an exploration found.
type Result struct {
	States int      // how many different states it saw
	Broken string   // the invariant that does not hold; empty if all do
	Trace  []string // a shortest way to break it: each step, and the state after it
}

// explorer keeps only a hash of each state. With 64 bits and 100 million states, the chance that
// any two are taken for one is 1 in 3,700. Each run has another seed.
type explorer struct {
	*Model
	seed   maphash.Seed
	parent map[uint64]uint64
}

// Explore visits all states, breadth first, until one breaks an invariant.
func (m Model) Explore() Result {
	e := explorer{&m, maphash.MakeSeed(), map[uint64]uint64{}}
	level := []state{m.first()}
	e.parent[e.hash(&level[0])] = 0
	var broken string
	var at uint64
	for len(level) > 0 {
		var following []state
		for i := range level {
			from := e.hash(&level[i])
			m.next(&level[i], func(_ step, t state) {
				found := m.settle(&t)
				if t == level[i] {
					return
				}
				h := e.hash(&t)
				if _, seen := e.parent[h]; seen {
					return
				}
				e.parent[h] = from
				following = append(following, t)
				if found == "" {
					found = m.check(&t)
				}
				if found != "" {
					broken, at = found, h
				}
			})
			if broken != "" {
				return Result{len(e.parent), broken, e.trace(at)}
			}
		}
		level = following
	}
	return Result{States: len(e.parent)}
}

func (e *explorer) hash(s *state) uint64 { return maphash.Comparable(e.seed, *s) }

// trace follows the hashes back to the first state, and takes the steps again from there.
func (e *explorer) trace(to uint64) []string {
	var way []uint64
	for h := to; e.parent[h] != 0; h = e.parent[h] {
		way = append(way, h)
	}
	var lines []string
	s := e.first()
	for _, h := range slices.Backward(way) {
		from, line := s, ""
		e.next(&from, func(st step, t state) {
			if e.settle(&t); line == "" && e.hash(&t) == h {
				s, line = t, fmt.Sprintf("%-66s%s", st, &t)
			}
		})
		lines = append(lines, line)
	}
	return lines
}

func (st step) String() string {
	text := fmt.Sprintf("%c %s", 'A'+st.node, st.does)
	if msg := st.msg; msg.kind != none {
		name := [...]string{"", "RequestVote", "vote", "AppendEntries", "acknowledgement", "index"}[msg.kind]
		text += fmt.Sprintf(" %s %c>%c", name, 'A'+msg.from, 'A'+msg.to)
	}
	return text
}

// String shows each node as in "A leader t2 c1 [1 2:AB 2?]": its term, its commit index, and the
// terms of its entries. A configuration has its voters, and what is not durable a question mark.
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
