// Package history relates the archives in one location to each other, and chooses the one to restore. A history is
// the log of one cluster ID; a promotion, recovery or restore branches a new history off an old one. The package
// replays nothing, and knows of groups only their names. server/backup/archive/DESIGN.md has the rules.
package history

import (
	"cmp"
	"context"
	"slices"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/store"
)

// promotedIndex is the lowest log index of a cluster that was ever promoted; see fsm.Machine.Promote.
const promotedIndex = 1 << 40

// Catalog holds the histories that have an archive in one location, and their ancestors.
type Catalog struct {
	// Listed holds the histories that Load was given, oldest first.
	Listed []*History

	store  store.Store
	chosen bool // the operator has selected Listed
	byID   map[string]*History
}

// Load reads the heads of the given archives, of which at least one has files. chosen reports that the operator has
// selected them; otherwise they are all that the location holds.
func Load(ctx context.Context, listings []*archive.Listing, chosen bool) (*Catalog, error) {
	c := &Catalog{store: listings[0].Store, chosen: chosen, byID: make(map[string]*History)}
	for _, files := range listings {
		c.byID[files.Cluster] = &History{ID: files.Cluster, Files: files}
	}
	for _, files := range listings {
		h, err := c.Get(ctx, files.Cluster)
		if err != nil {
			return nil, err
		}
		if !files.Empty() || len(h.ancestors) > 0 { // a successor matters even before its first base
			c.Listed = append(c.Listed, h)
		}
	}
	for _, h := range c.Listed {
		c.linkStray(ctx, h)
	}
	slices.SortStableFunc(c.Listed, byAge)
	return c, nil
}

// linkStray relates a bootstrapped cluster to the listed history that has retired it, if any. If its record
// is unreadable, the operator must choose.
func (c *Catalog) linkStray(ctx context.Context, h *History) {
	if len(c.Listed) == 1 || !h.IsOnly() || h.Branch.Cluster != "" {
		return
	}
	r, _ := archive.ReadRetirement(ctx, c.store, h.ID)
	if by := c.byID[r.By]; by != nil && len(by.ancestors) > 0 {
		h.retiredBy = by
		by.family.merge(h.family)
		slices.SortStableFunc(h.family.members, byAge)
	}
}

// Get returns the history with the given ID, whether or not it has an archive here.
func (c *Catalog) Get(ctx context.Context, id string) (*History, error) {
	h := c.byID[id]
	if h == nil {
		h = &History{ID: id}
		c.byID[id] = h
	}
	if h.family != nil {
		return h, nil
	}
	h.family = &family{[]*History{h}}
	if err := c.read(ctx, h); err != nil {
		return nil, err
	}
	return h, c.link(ctx, h)
}

// read loads what h's archive says about h.
func (c *Catalog) read(ctx context.Context, h *History) error {
	if h.Files == nil {
		names, err := c.store.List(ctx, h.ID)
		if err != nil {
			return err
		}
		h.Files = archive.NewListing(c.store, h.ID, names)
	}
	head, err := archive.ReadHead(ctx, c.store, h.ID)
	if err != nil && !archive.IsLost(err) && !agefile.IsMissingKey(err) { // a restore from h reports a missing key
		return err
	}
	if h.Head, h.Group = head, head.Group; head.Due == 0 {
		h.Group = h.Files.Group(ctx)
	}
	h.branches = head.Branches
	// An older release has not copied the promotion into the head.
	if archive.IsLost(err) || len(h.branches) == 0 && head.Recovered == 0 && head.Last.Index >= promotedIndex {
		if h.branches, err = h.Files.Branches(ctx); !agefile.IsMissingKey(err) {
			return err
		}
	}
	return nil
}

// link loads h's ancestors, and dates the branches.
func (c *Catalog) link(ctx context.Context, h *History) error {
	ids := slices.Clone(h.Head.Replaces)
	for _, b := range h.branches {
		ids = append(ids, b.Parent, b.Cluster)
	}
	for _, id := range ids {
		if id == "" || id == h.ID {
			continue
		}
		older, err := c.Get(ctx, id)
		if err != nil {
			return err
		}
		for _, a := range append(slices.Clip(older.ancestors), older) {
			if a != h && !slices.Contains(h.ancestors, a) {
				h.ancestors = append(h.ancestors, a)
			}
		}
		h.family.merge(older.family)
	}
	for _, b := range h.branches { // an ancestor may have no archive here, or one that does not date it
		if of := c.byID[b.Cluster]; of != nil {
			of.Branch = b
		}
	}
	slices.SortStableFunc(h.ancestors, byAge)
	if h.Branch.Cluster == "" && len(h.ancestors) > 0 {
		h.Branch = inferRecovery(h)
	}
	slices.SortStableFunc(h.family.members, byAge)
	return nil
}

// inferRecovery returns the branch of a history whose state does not record it, as after a recovery below cluster
// version 14. The oldest releases do not say when they began to archive either.
func inferRecovery(h *History) system.Branch {
	parent := h.ancestors[len(h.ancestors)-1]
	b := system.Branch{Cluster: h.ID, Parent: parent.ID, Time: h.Head.Recovered, Cause: system.CauseRecover}
	if b.Time != 0 {
		return b
	}
	if b.Time = h.Head.Oldest.Time; b.Time == 0 && len(h.Files.Bases) > 0 {
		b.Time = h.Files.Bases[0].Last.Time
	}
	if h.Head.Due == 0 || parent.end() <= h.Head.Due { // the first base may have the time of an entry of the parent
		b.Time = max(b.Time, parent.end()+1)
	}
	b.Time = max(b.Time, parent.Branch.Time+1)
	return b
}

// ReplacedBefore reports whether a promotion or recovery had replaced the history with this ID before a time, or 0 for now.
func (c *Catalog) ReplacedBefore(ctx context.Context, id string, at int64) (bool, error) {
	if c.chosen { // the successors have not been loaded
		listings, err := archive.ListWithHeads(ctx, c.store, "")
		if err != nil {
			return false, err
		}
		for _, files := range listings {
			if _, err := c.Get(ctx, files.Cluster); err != nil {
				return false, err
			}
		}
	}
	h, err := c.Get(ctx, id)
	if err != nil {
		return false, err
	}
	next := h.Successor()
	return next != nil && (at == 0 || next.Branch.Time <= at), nil
}

func byAge(a, b *History) int { return cmp.Compare(a.Branch.Time, b.Branch.Time) }

// family holds the histories that branches connect.
type family struct {
	members []*History // oldest first
}

func (f *family) merge(other *family) {
	if other == f {
		return
	}
	for _, h := range other.members {
		h.family = f
	}
	f.members = append(f.members, other.members...)
}
