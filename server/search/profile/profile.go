// Package profile records where the time of one query goes, and writes the profile of FT.PROFILE. It knows nothing of
// how queries run: the code that runs one finds the [Recording] in its context, and reports to it.
package profile

import (
	"context"
	"time"
)

// A Recording is the profile of a query in one group, or of the merge of the groups' results. The methods of a nil
// *Recording do nothing. It is not safe for concurrent use, and encoding/gob can carry it.
type Recording struct {
	Searches []*Search // FT.HYBRID has two

	mark time.Time // the end of the last stage
}

// A Search is the profile of one query tree and of the stages that process its matches.
type Search struct {
	Root   *Clause // nil in a merge
	Stages []Stage
}

// A Clause is the profile of one node of a query tree.
type Clause struct {
	Type      string
	QueryType string // the kind of clause that a UNION stands for
	Term      string
	Estimate  int           // the matches that the plan expects at most
	Reads     int           // the documents that the clause has yielded or tested
	Time      time.Duration // including the children
	Children  []*Clause
	// Expanded means that the children are the terms of a pattern or a list of tags. They are read together, so each has
	// only a Term and an Estimate.
	Expanded bool
}

// reduced returns c as Redis shows it: without alternatives that are empty, without * in an intersection, and with the only
// child that remains in place of its parent.
func (c *Clause) reduced() *Clause {
	if c.Expanded {
		return c
	}
	r := *c
	r.Children = nil
	var last *Clause
	for _, child := range c.Children {
		last = child.reduced()
		if neutral := c.Type == "UNION" && last.Type == "EMPTY" || c.Type == "INTERSECT" && last.Type == "WILDCARD"; !neutral {
			r.Children = append(r.Children, last)
		}
	}
	switch {
	case c.Type != "UNION" && c.Type != "INTERSECT" || len(r.Children) > 1:
		return &r
	case len(r.Children) == 0:
		return last
	}
	only := *r.Children[0]
	only.Time = c.Time
	return &only
}

// A Stage is one step that rows pass through.
type Stage struct {
	Type string
	Rows int // that it has passed on
	Time time.Duration
}

type contextKey struct{}

// Record returns a context whose query reports to r.
func Record(ctx context.Context, r *Recording) context.Context {
	r.mark = time.Now()
	return context.WithValue(ctx, contextKey{}, r)
}

// From returns the Recording of ctx, or nil.
func From(ctx context.Context) *Recording {
	r, _ := ctx.Value(contextKey{}).(*Recording)
	return r
}

// AddSearch starts the profile of a query tree, to which the following stages belong.
func (r *Recording) AddSearch(root *Clause) {
	if r != nil {
		r.Searches = append(r.Searches, &Search{Root: root})
	}
}

// EndStage records a stage, which has taken the time since the previous one.
func (r *Recording) EndStage(name string, rows int) {
	if r == nil {
		return
	}
	if len(r.Searches) == 0 {
		r.AddSearch(nil)
	}
	s, now := r.Searches[len(r.Searches)-1], time.Now()
	s.Stages, r.mark = append(s.Stages, Stage{name, rows, now.Sub(r.mark)}), now
}

// AddStage records a stage that has taken a part of the time since the previous one, interleaved with the next.
func (r *Recording) AddStage(name string, rows int, took time.Duration) {
	if r != nil {
		s := r.Searches[len(r.Searches)-1]
		s.Stages, r.mark = append(s.Stages, Stage{name, rows, took}), r.mark.Add(took)
	}
}

// Size returns the approximate memory of r in bytes.
func (r *Recording) Size() (n int) {
	for i := 0; r != nil && i < len(r.Searches); i++ {
		n += r.Searches[i].Root.size()
	}
	return n
}

// ClauseSize is the memory of a Clause without its strings and children.
const ClauseSize = 120

func (c *Clause) size() int {
	if c == nil {
		return 0
	}
	n := ClauseSize + len(c.QueryType) + len(c.Term)
	for _, child := range c.Children {
		n += child.size()
	}
	return n
}
