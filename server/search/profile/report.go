package profile

import (
	"fmt"
	"time"

	"github.com/raftkv/raftkv/resp"
)

// A Report is the profile in the reply of FT.PROFILE, with Redis's names.
type Report struct {
	Groups  []*Recording
	Merge   *Recording // nil if the only group has recorded the merge too
	Parsing time.Duration
	Limited bool // count the terms of a pattern instead of listing them
}

// hybridSearches names the searches of FT.HYBRID.
var hybridSearches = []string{"SEARCH", "VSIM"}

// Write writes r as a map.
func (r *Report) Write(w *resp.Writer) {
	w.Map(2)
	w.Simple("Shards")
	w.Array(len(r.Groups))
	for _, g := range r.Groups {
		if len(g.Searches) != len(hybridSearches) {
			r.writeRecording(w, g)
			continue
		}
		w.Map(len(hybridSearches))
		for i, name := range hybridSearches {
			w.Simple(name)
			r.writeSearch(w, g.Searches[i])
		}
	}
	w.Simple("Coordinator")
	r.writeRecording(w, r.Merge)
}

func (r *Report) writeRecording(w *resp.Writer, rec *Recording) {
	if rec == nil || len(rec.Searches) == 0 {
		w.Map(0)
		return
	}
	r.writeSearch(w, rec.Searches[0])
}

func (r *Report) writeSearch(w *resp.Writer, s *Search) {
	total := r.Parsing
	for _, stage := range s.Stages {
		total += stage.Time
	}
	w.Map(6 + count(s.Root != nil))
	writeTime(w, "Total profile time", total)
	writeTime(w, "Parsing time", r.Parsing)
	writeTime(w, "Workers queue time", 0) // these steps do not exist here, but clients read the others by position
	writeTime(w, "Pipeline creation time", 0)
	w.Simple("Warning")
	w.Array(1)
	w.Simple("None")
	if s.Root != nil {
		w.Simple("Iterators profile")
		r.writeClause(w, s.Root.reduced())
	}
	w.Simple("Result processors profile")
	w.Array(len(s.Stages))
	for _, stage := range s.Stages {
		w.Map(3)
		writeText(w, "Type", stage.Type)
		writeTime(w, "Time", stage.Time)
		writeCount(w, "Results processed", stage.Rows)
	}
}

func (r *Report) writeClause(w *resp.Writer, c *Clause) {
	estimated := c.Term != "" && c.Type != "EMPTY"
	w.Map(3 + count(c.QueryType != "", c.Term != "", estimated, len(c.Children) > 0))
	writeText(w, "Type", c.Type)
	if c.QueryType != "" {
		writeText(w, "Query type", c.QueryType)
	}
	if c.Term != "" {
		writeText(w, "Term", c.Term)
	}
	writeTime(w, "Time", c.Time)
	writeCount(w, "Number of reading operations", c.Reads)
	if estimated {
		writeCount(w, "Estimated number of matches", c.Estimate)
	}
	switch {
	case len(c.Children) == 0:
	case c.Type != "UNION" && c.Type != "INTERSECT":
		w.Simple("Child iterator")
		r.writeClause(w, c.Children[0])
	case c.Expanded && r.Limited:
		writeText(w, "Child iterators", fmt.Sprintf("The number of iterators in the union is %d", len(c.Children)))
	default:
		w.Simple("Child iterators")
		w.Array(len(c.Children))
		for _, child := range c.Children {
			if c.Expanded {
				writeTerm(w, child)
			} else {
				r.writeClause(w, child)
			}
		}
	}
}

func writeTerm(w *resp.Writer, c *Clause) {
	w.Map(3)
	writeText(w, "Type", c.Type)
	writeText(w, "Term", c.Term)
	writeCount(w, "Estimated number of matches", c.Estimate)
}

func writeText(w *resp.Writer, name, value string) {
	w.Simple(name)
	w.BulkString(value)
}

func writeCount(w *resp.Writer, name string, n int) {
	w.Simple(name)
	w.Int(int64(n))
}

// writeTime writes d in milliseconds.
func writeTime(w *resp.Writer, name string, d time.Duration) {
	w.Simple(name)
	w.Double(float64(d) / float64(time.Millisecond))
}

func count(conditions ...bool) (n int) {
	for _, holds := range conditions {
		if holds {
			n++
		}
	}
	return n
}
