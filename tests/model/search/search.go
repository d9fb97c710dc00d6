// Package search explores a finite state space breadth first. It knows nothing about what the states
// mean.
package search

import (
	"hash/maphash"
	"slices"
)

// Space is a graph of states of type S, whose edges are steps of type T.
type Space[S comparable, T any] struct {
	First S
	// Next calls visit for each successor of s. broken names an invariant that the step itself violates.
	Next func(s *S, visit func(step T, next S, broken string))
	// Check returns the name of an invariant that s violates, or "".
	Check func(s *S) string
	// Format describes a step and its resulting state in one line.
	Format func(step T, s *S) string
}

// Result is the outcome of an exploration.
type Result struct {
	States int      // distinct states visited
	Broken string   // the violated invariant, if any
	Trace  []string // a shortest counterexample, as steps and resulting states
}

// explorer stores only a hash of each state. With 64 bits and 100 million states, the probability
// of any collision is 1 in 3,700. Each run uses a new seed.
type explorer[S comparable, T any] struct {
	Space[S, T]
	seed   maphash.Seed
	parent map[uint64]uint64
}

// Explore visits all states, stopping at the first invariant violation.
func (sp Space[S, T]) Explore() Result {
	e := explorer[S, T]{sp, maphash.MakeSeed(), map[uint64]uint64{}}
	level := []S{sp.First}
	e.parent[e.hash(sp.First)] = 0
	var broken string
	var at uint64
	for len(level) > 0 {
		var following []S
		for i := range level {
			from := e.hash(level[i])
			sp.Next(&level[i], func(_ T, t S, found string) {
				if t == level[i] {
					return
				}
				h := e.hash(t)
				if _, seen := e.parent[h]; seen {
					return
				}
				e.parent[h] = from
				following = append(following, t)
				if found == "" {
					found = sp.Check(&following[len(following)-1])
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

func (e *explorer[S, T]) hash(s S) uint64 { return maphash.Comparable(e.seed, s) }

// trace follows the hashes back to the initial state and replays the steps.
func (e *explorer[S, T]) trace(to uint64) (lines []string) {
	var path []uint64
	for h := to; e.parent[h] != 0; h = e.parent[h] {
		path = append(path, h)
	}
	s := e.First
	for _, h := range slices.Backward(path) {
		from, line := s, ""
		e.Next(&from, func(step T, t S, _ string) {
			if line == "" && e.hash(t) == h {
				s, line = t, e.Format(step, &t)
			}
		})
		lines = append(lines, line)
	}
	return lines
}
