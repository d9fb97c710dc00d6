package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/server/backup/store"
)

const (
	headSuffix     = ".head"
	nameTimeLayout = "20060102T150405.000Z"
)

// File is what the name of a base or segment says about it.
type File struct {
	Cluster string
	Base    bool
	After   uint64 // segments only; see Segment
	Last    Point  // without its ID
	Marked  bool   // the segment has Marks
}

// Name returns the file's name.
func (f File) Name() string {
	last := fmt.Sprintf("%012d-%s", f.Last.Index, time.UnixMilli(f.Last.Time).UTC().Format(nameTimeLayout))
	switch {
	case f.Base:
		return f.Cluster + ".base-" + last
	case f.Marked:
		last += "-flush"
	}
	return segmentPrefix(f.Cluster, f.After) + last
}

func segmentPrefix(cluster string, after uint64) string {
	return fmt.Sprintf("%s.log-%012d-", cluster, after)
}

var namePattern = regexp.MustCompile(`^([0-9a-f-]{1,36})\.(?:base|log-(\d+))-(\d+)-(\d{8}T\d{6}\.\d{3}Z)(-flush)?$`)

// parseName is the inverse of File.Name.
func parseName(name string) (f File, ok bool) {
	m := namePattern.FindStringSubmatch(name)
	if m == nil {
		return f, false
	}
	f = File{Cluster: m[1], Base: m[2] == "", Marked: m[5] != ""}
	f.After, _ = strconv.ParseUint(m[2], 10, 64)
	f.Last.Index, _ = strconv.ParseUint(m[3], 10, 64)
	t, _ := time.Parse(nameTimeLayout, m[4])
	f.Last.Time = t.UnixMilli()
	return f, f.After < f.Last.Index && f.Name() == name // the comparison also catches the errors above
}

// Next returns the longest segment that starts exactly after the given index.
func Next(ctx context.Context, s store.Store, cluster string, after uint64) (next File, ok bool, err error) {
	names, err := s.List(ctx, segmentPrefix(cluster, after))
	for _, name := range names {
		if f, valid := parseName(name); valid && f.Last.Index > next.Last.Index {
			next, ok = f, true
		}
	}
	return next, ok, err
}

// Listing lists one cluster's files.
type Listing struct {
	Store    store.Store
	Cluster  string
	Bases    []File // by index
	Segments []File // by After; they may overlap

	unfinished []File
	excluded   []File // see Exclude
}

// List returns the listings of the clusters whose ID starts with prefix, sorted by ID. It reads no
// files, and ignores names that are not part of an archive.
func List(ctx context.Context, s store.Store, prefix string) ([]*Listing, error) {
	names, err := s.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	return listings(s, names), nil
}

// ListWithHeads is like List, but also has an empty listing for each cluster that has only a head.
func ListWithHeads(ctx context.Context, s store.Store, prefix string) ([]*Listing, error) {
	names, err := s.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	all := listings(s, names)
	for _, name := range names {
		if id, isHead := strings.CutSuffix(name, headSuffix); isHead {
			if i, found := slices.BinarySearchFunc(all, id, func(c *Listing, id string) int { return cmp.Compare(c.Cluster, id) }); !found {
				all = slices.Insert(all, i, &Listing{Store: s, Cluster: id})
			}
		}
	}
	return all, nil
}

// Empty reports whether the listing has no base or segment, not even an unfinished one.
func (c *Listing) Empty() bool { return len(c.Bases)+len(c.Segments)+len(c.unfinished) == 0 }

// NewListing returns the listing of one cluster, given the names of the files.
func NewListing(s store.Store, cluster string, names []string) *Listing {
	for _, c := range listings(s, names) {
		if c.Cluster == cluster {
			return c
		}
	}
	return &Listing{Store: s, Cluster: cluster}
}

func listings(s store.Store, names []string) []*Listing {
	byID := make(map[string]*Listing)
	for _, name := range names {
		name, unfinished := strings.CutSuffix(name, store.Unfinished)
		f, ok := parseName(name)
		if !ok {
			continue
		}
		c := byID[f.Cluster]
		if c == nil {
			c = &Listing{Store: s, Cluster: f.Cluster}
			byID[f.Cluster] = c
		}
		switch {
		case unfinished:
			c.unfinished = append(c.unfinished, f)
		case f.Base:
			c.Bases = append(c.Bases, f)
		default:
			c.Segments = append(c.Segments, f)
		}
	}
	for _, c := range byID {
		slices.SortFunc(c.Bases, func(a, b File) int { return cmp.Compare(a.Last.Index, b.Last.Index) })
		slices.SortFunc(c.Segments, func(a, b File) int { return cmp.Compare(a.After, b.After) })
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b *Listing) int { return cmp.Compare(a.Cluster, b.Cluster) })
}

// Group returns the name of the group, or "" for a home group or if no file says.
func (c *Listing) Group(ctx context.Context) string {
	if h, err := ReadHead(ctx, c.Store, c.Cluster); err == nil && h.Group != "" {
		return h.Group
	}
	for _, f := range slices.Backward(c.Bases) {
		if in, _, err := c.Store.Open(ctx, f.Name()); err == nil {
			var b BaseHeader
			err = readHeader(in, &b)
			if in.Close(); err == nil {
				return b.Group
			}
		}
	}
	return ""
}

// Range is a part of the cluster's history in which every state can be restored, if the files are
// intact.
type Range struct {
	From, To Point
	Bases    []File // by index; not empty
}

// Ranges returns the restorable ranges, oldest first.
func (c *Listing) Ranges() (ranges []Range) {
	rest := c.Segments
	for _, b := range c.Bases {
		if n := len(ranges); n == 0 || b.Last.Index > ranges[n-1].To.Index {
			ranges = append(ranges, Range{From: b.Last, To: b.Last})
		}
		r := &ranges[len(ranges)-1]
		r.Bases = append(r.Bases, b)
		for ; len(rest) > 0 && rest[0].After <= r.To.Index; rest = rest[1:] {
			if rest[0].Last.Index > r.To.Index {
				r.To = rest[0].Last
			}
		}
	}
	return ranges
}

// End returns the newest point that the archive is known to have reached, restorable or not. The
// head reveals that the last segments are missing. It is only a hint, so End works without it.
func (c *Listing) End(ctx context.Context) (end Point) {
	for _, f := range slices.Concat(c.Bases, c.Segments, c.excluded) {
		if f.Last.Index > end.Index {
			end = f.Last
		}
	}
	// A running cluster may have moved the head since the listing.
	if h, err := ReadHead(ctx, c.Store, c.Cluster); err == nil && h.Last.Index > end.Index {
		if _, grown, _ := Next(ctx, c.Store, c.Cluster, end.Index); !grown {
			return h.Last
		}
	}
	return end
}

// Marks returns the destructive commands, oldest first. It reads only the segments that have any,
// and continues past unreadable segments.
func (c *Listing) Marks(ctx context.Context) (marks []Mark, err error) {
	seen := uint64(0)
	marked := slices.DeleteFunc(slices.Clone(c.Segments), func(f File) bool { return !f.Marked })
	for s, readErr := range readAhead(ctx, c.Store, marked) {
		if readErr != nil {
			err = cmp.Or(err, readErr)
			continue
		}
		for _, m := range s.Marks {
			if m.Index > seen {
				marks = append(marks, m)
			}
		}
		seen = max(seen, s.File().Last.Index)
	}
	return marks, err
}

// Entries yields the entries in the given range of indexes, each once. 0 means no bound. It yields an error
// for an unreadable file or a gap, and continues.
func (c *Listing) Entries(ctx context.Context, from, to uint64) iter.Seq2[*Entry, error] {
	files := slices.DeleteFunc(slices.Clone(c.Segments), func(f File) bool { return f.Last.Index < from || to != 0 && f.After >= to })
	return func(yield func(*Entry, error) bool) {
		seen := uint64(0)
		for s, err := range readAhead(ctx, c.Store, files) {
			if err == nil && seen != 0 && s.After.Index > seen {
				err = fmt.Errorf("the archive lacks the entries %d to %d", seen+1, s.After.Index)
			}
			if err != nil && !yield(nil, err) {
				return
			}
			for i := 0; s != nil && i < len(s.Entries); i++ {
				e := &s.Entries[i]
				if e.Index > seen && e.Index >= from && (to == 0 || e.Index <= to) && !yield(e, nil) {
					return
				}
				seen = max(seen, e.Index)
			}
		}
	}
}

// Prune removes the files that are not needed to restore any moment since cutoff, and unfinished
// files that have been superseded. Bases go first, so an interrupted Prune leaves no base without
// its segments. The Listing is stale afterwards.
func (c *Listing) Prune(ctx context.Context, cutoff time.Time) error {
	var keep, newestBase, newestSegment uint64
	var old []string
	for _, b := range c.Bases {
		if newestBase = b.Last.Index; b.Last.Time <= cutoff.UnixMilli() {
			keep = newestBase
		}
	}
	for _, f := range slices.Concat(c.Bases, c.Segments, c.excluded) {
		if f.Last.Index < keep || f.Last.Index == keep && !f.Base {
			old = append(old, f.Name())
		}
		if !f.Base {
			newestSegment = max(newestSegment, f.Last.Index)
		}
	}
	errs := []error{c.Store.RemoveAll(ctx, old)}
	for _, f := range c.unfinished {
		if f.Last.Index <= newestBase || !f.Base && f.Last.Index <= newestSegment {
			errs = append(errs, c.Store.Remove(ctx, f.Name()+store.Unfinished))
		}
	}
	return errors.Join(errs...)
}
