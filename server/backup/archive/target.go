package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Target selects the state to restore. The zero value selects the latest.
type Target struct {
	// Index, if set, is the last entry to apply. If that entry has a destructive command, only the
	// commands before it are applied.
	Index uint64
	// Time, if set, excludes the first entry at or after this time, in Unix milliseconds, and all
	// later entries.
	Time int64
}

// includes reports whether the entry at p is applied, at least in part.
func (t Target) includes(p Point) bool {
	return (t.Index == 0 || p.Index <= t.Index) && (t.Time == 0 || p.Time < t.Time)
}

// within reports whether the history up to p suffices to restore t.
func (t Target) within(p Point) bool { return !t.includes(p) || t.Index != 0 && t.Index == p.Index }

// until returns the argument of --until for p. An index has no meaning across groups.
func (p Point) until(sharded bool) string {
	if sharded {
		return FormatTime(p.Time)
	}
	return fmt.Sprint(p.Index)
}

// sharded reports whether the archive is known to belong to one of several groups.
func (c *Listing) sharded(ctx context.Context) bool {
	h, _ := ReadHead(ctx, c.Store, c.Cluster) // it only affects advice
	return len(h.Groups) > 0 || c.Group(ctx) != ""
}

// ErrTooEarly means that a target precedes the archive's first base.
var ErrTooEarly = errors.New("the requested point is before the oldest state in the archive")

// resolve returns the range that holds t, with only the bases that can be used, best first.
func (c *Listing) resolve(ctx context.Context, t Target) (Range, error) {
	ranges := c.Ranges()
	if len(ranges) == 0 {
		return Range{}, errors.New("the archive has no base snapshot: the first is still being written, or it was deleted")
	}
	i := len(ranges) - 1
	for i >= 0 && !t.includes(ranges[i].From) {
		i--
	}
	if i < 0 {
		return Range{}, fmt.Errorf("%w, which is %s", ErrTooEarly, ranges[0].From)
	}
	r := ranges[i]
	if !t.within(r.To) {
		if i+1 < len(ranges) {
			next, sharded := ranges[i+1].From, c.sharded(ctx)
			after := Point{Index: next.Index, Time: next.Time + 1} // a time is exclusive
			return r, fmt.Errorf("the archive has a gap between %s and %s; use --until %s or --until %s", r.To, next, r.To.until(sharded), after.until(sharded))
		}
		if end := c.End(ctx); end.Index > r.To.Index {
			return r, fmt.Errorf("the archive has a gap: it once reached %s, but a file is missing after %s; --until %s restores up to the gap", end, r.To, r.To.until(c.sharded(ctx)))
		}
		if t.Index != 0 {
			return r, fmt.Errorf("the archive ends at %s; omit --until to restore that state", r.To)
		}
	}
	r.Bases = slices.DeleteFunc(r.Bases, func(b File) bool { return !t.includes(b.Last) })
	slices.Reverse(r.Bases)
	if r.Bases[0].Last.Index == t.Index { // it may already show the effect of a destructive command
		r.Bases = append(r.Bases[1:], r.Bases[0])
	}
	return r, nil
}

// path returns the fewest segments that lead from the given index to t, or as far as possible.
func path(segments []File, from uint64, t Target) (files []File) {
	for {
		best := File{Last: Point{Index: from}}
		for ; len(segments) > 0 && segments[0].After <= from; segments = segments[1:] {
			if segments[0].Last.Index > best.Last.Index {
				best = segments[0]
			}
		}
		if best.Last.Index == from {
			return files
		}
		if files, from = append(files, best), best.Last.Index; t.within(best.Last) {
			return files
		}
	}
}
