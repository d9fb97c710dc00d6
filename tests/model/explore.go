package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// Result is the outcome of an exploration.
type Result struct {
	States int      // distinct states visited
	Broken string   // the violated invariant, if any
	Trace  []string // a shortest counterexample, as steps and resulting states
}

// explorer stores only a hash of each state. With 64 bits and 100 million states, the probability
// of any collision is 1 in 3,700. Each run uses a new seed.
type explorer struct {
	*Model
	seed   maphash.Seed
	parent map[uint64]uint64
}

// Explore visits all states breadth first, stopping at the first invariant violation.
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

// trace follows the hashes back to the initial state and replays the steps.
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
