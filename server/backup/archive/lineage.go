package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/snapshot"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/server/backup/store"
)

// Predecessors returns the IDs of the histories that this one has replaced by promotions and recoveries. A restore
// replaces nothing, because its source may keep running.
func (h History) Predecessors() []string {
	ids := slices.Clone(h.Replaces)
	for _, b := range slices.Backward(h.Branches) {
		if b.Cause == system.CauseRestore {
			break
		}
		ids = append(ids, b.Parent)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Retirement records that a cluster has retired a node of another. It is the only link to an empty cluster that
// replaced nodes have formed after losing their disks.
type Retirement struct {
	Cluster string `json:"cluster"`
	By      string `json:"by"`
}

const retiredSuffix = ".retired"

// Write replaces the cluster's record in s.
func (r Retirement) Write(ctx context.Context, s store.Store) error {
	return s.Put(ctx, r.Cluster+retiredSuffix, appendHeader(nil, r))
}

// ReadRetirement returns a cluster's record. If there is none, the error wraps fs.ErrNotExist.
func ReadRetirement(ctx context.Context, s store.Store, cluster string) (r Retirement, err error) {
	b, err := readFile(ctx, s, cluster+retiredSuffix)
	if err != nil {
		return r, err
	}
	if err = readHeader(bytes.NewReader(b), &r); err == nil && r.Cluster != cluster {
		err = errMisnamed
	}
	if err != nil {
		return Retirement{}, fmt.Errorf("%s: %w", s.Location(cluster+retiredSuffix), err)
	}
	return r, nil
}

// Branches reads the cluster's timeline from its newest intact base, for a head that lacks it. It reads the whole
// base, but keeps no keys in memory. Without an intact base, it returns nothing.
func (c *Listing) Branches(ctx context.Context) (branches []system.Branch, err error) {
	for _, f := range slices.Backward(c.Bases) {
		_, err := readBase(ctx, c.Store, f, func(in io.Reader) (fsm.Position, error) {
			loaded, err := snapshot.Validate(in, types.Table().Storage())
			if err != nil {
				return fsm.Position{}, err
			}
			branches = loaded.System.Timeline().Branches
			return fsm.Position{Index: loaded.Index, Term: loaded.Term}, nil
		})
		if !IsLost(err) {
			return branches, err
		}
	}
	return nil, nil
}

// FirstChange returns the time of the first entry at or after a time, or 0 if there is none. If the segment with
// that entry cannot be read, it returns the given time.
func (c *Listing) FirstChange(ctx context.Context, since int64) int64 {
	i := slices.IndexFunc(c.Segments, func(f File) bool { return f.Last.Time >= since })
	j := slices.IndexFunc(c.Bases, func(f File) bool { return f.Last.Time >= since })
	if j >= 0 && (i < 0 || c.Bases[j].Last.Index <= c.Segments[i].After) { // the entry is in a gap
		return since
	}
	if i < 0 {
		return 0
	}
	s, err := readSegment(ctx, c.Store, c.Segments[i])
	if err != nil {
		return since
	}
	return s.Entries[slices.IndexFunc(s.Entries, func(e Entry) bool { return e.Time >= since })].Time
}

// KeepFinalState removes the files before the base that h names, once it has verified that base. It is for a history
// that has ended. pace is as for Verify.
func (h Head) KeepFinalState(ctx context.Context, s store.Store, pace io.Writer) error {
	names, err := s.List(ctx, h.Cluster)
	if err != nil {
		return err
	}
	c, base := NewListing(s, h.Cluster, names), BaseHeader{Cluster: h.Cluster, At: h.Base}.File()
	if err := Verify(ctx, s, base, pace); IsLost(err) { // the older files make up for it
		return nil
	} else if err != nil {
		return err
	}
	c.Exclude(func(f File) bool { return f.Base && f != base })
	if err := c.Prune(ctx, time.UnixMilli(base.Last.Time)); err != nil {
		return err
	}
	h.Oldest, h.Gaps = h.Base, nil
	h.Groups = slices.DeleteFunc(slices.Clone(h.Groups), func(o Owner) bool { return o.To != 0 && o.To < h.Base.Time })
	return h.Write(ctx, s)
}
