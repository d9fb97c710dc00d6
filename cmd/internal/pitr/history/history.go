package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// History is the log of one cluster ID. Times are in Unix milliseconds.
type History struct {
	ID    string
	Group string           // as in archive.BaseHeader
	Files *archive.Listing // empty if the history has no archive here
	Head  archive.Head     // zero if it is missing or unreadable
	// Branch is the start of the history. It is zero for a bootstrapped cluster.
	Branch system.Branch

	branches  []system.Branch // its own timeline
	ancestors []*History      // oldest first
	family    *family         // nil until the history is loaded
	// retiredBy is set for a stray: an empty cluster that replaced nodes have formed. It was never current.
	retiredBy *History
}

var causeNames = map[system.Cause]string{system.CausePromote: "promotion", system.CauseRecover: "recovery", system.CauseRestore: "restore"}

// String returns the ID, and how the history began.
func (h *History) String() string {
	if h.retiredBy != nil {
		return h.ID + " (formed by replaced nodes)"
	}
	if h.Branch.Cluster == "" {
		return h.ID + " (the original)"
	}
	return fmt.Sprintf("%s (from the %s at %s)", h.ID, causeNames[h.Branch.Cause], archive.FormatTime(h.Branch.Time))
}

// Describe returns lines that relate h to the other histories.
func (h *History) Describe() (lines []string) {
	if h.retiredBy != nil {
		return []string{"formed by replaced nodes with empty disks, and retired by " + h.retiredBy.ID}
	}
	if b := h.Branch; b.Cluster != "" {
		line := fmt.Sprintf("began with a %s at %s", causeNames[b.Cause], archive.FormatTime(b.Time))
		if b.Parent != "" {
			line += ", from " + b.Parent
		}
		if b.Index != 0 {
			line += fmt.Sprint(" after index ", b.Index)
		}
		lines = append(lines, line)
	}
	next := h.Successor()
	if next != nil {
		lines = append(lines, fmt.Sprintf("replaced by %s in a %s at %s", next.ID, causeNames[next.Branch.Cause], archive.FormatTime(next.Branch.Time)))
	}
	for _, other := range h.family.members {
		if h.outlasts(other) {
			lines = append(lines, fmt.Sprintf("still live after %s had begun, until %s", other.ID, archive.FormatTime(h.end())))
		}
	}
	return lines
}

// IsOnly reports whether no other history is related to h.
func (h *History) IsOnly() bool { return len(h.family.members) == 1 }

// IsCurrent reports whether nothing has replaced h, and it is either running or the last of its line.
func (h *History) IsCurrent() bool {
	return h.Successor() == nil && h.retiredBy == nil && (h.running() || len(h.ancestors) > 0 && h == h.family.members[len(h.family.members)-1])
}

// Parent returns the history from which h has branched, or nil.
func (h *History) Parent() *History {
	if i := slices.IndexFunc(h.family.members, func(p *History) bool { return p.ID == h.Branch.Parent }); i >= 0 {
		return h.family.members[i]
	}
	return nil
}

// Successor returns the first history that has replaced h, or nil. A recovery that h has outlasted does not count,
// because it may be a rehearsal.
func (h *History) Successor() *History {
	for _, next := range h.family.members {
		if b := next.Branch; b.Parent == h.ID && (b.Cause == system.CausePromote || b.Cause == system.CauseRecover && !h.outlasts(next)) {
			return next
		}
	}
	return nil
}

// Predecessors returns the histories that h has replaced by promotions and recoveries, oldest first.
func (h *History) Predecessors() []*History {
	ids := archive.History{Branches: h.branches, Replaces: h.Head.Replaces}.Predecessors()
	return slices.DeleteFunc(slices.Clone(h.ancestors), func(a *History) bool { return !slices.Contains(ids, a.ID) })
}

// UsersChangedLater reports whether a descendant of h has changed or deleted a user. A descendant that ran next to h
// counts only if h was promoted away.
func (h *History) UsersChangedLater() bool {
	return slices.ContainsFunc(h.family.members, func(later *History) bool {
		return later.Head.UsersChanged != 0 && slices.Contains(later.ancestors, h) && (h.promotedAt() != 0 || !h.outlasts(later))
	})
}

// start returns when the history began to serve, as far as the archive knows.
func (h *History) start() int64 {
	if h.retiredBy != nil && len(h.Files.Bases) > 0 { // its first entries may have no time
		return h.Files.Bases[0].Last.Time
	}
	return max(h.Branch.Time, h.Head.Recovered)
}

// end returns the last time at which the history is known to have been live.
func (h *History) end() int64 {
	end := h.Head.Complete()
	for _, files := range [][]archive.File{h.Files.Bases, h.Files.Segments} {
		if len(files) > 0 {
			end = max(end, files[len(files)-1].Last.Time)
		}
	}
	return end
}

func (h *History) running() bool { return !h.Head.Stopped && h.Head.Expected(time.Now()) }

// outlasts reports whether other is newer than h, and h was live after other had begun.
func (h *History) outlasts(other *History) bool {
	return h.Branch.Time < other.Branch.Time && h.end() > other.start()
}

// promotedAt returns when a promotion replaced h, or 0. A stray counts as replaced from the beginning.
func (h *History) promotedAt() int64 {
	if h.retiredBy != nil {
		return 1
	}
	for _, next := range h.family.members {
		if b := next.Branch; b.Parent == h.ID && b.Cause == system.CausePromote {
			return b.Time
		}
	}
	return 0
}
