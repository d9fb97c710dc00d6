package shipper

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/archive"
)

const (
	// maxIdleInterval caps the time between the heads of an idle cluster, which doubles from Config.Interval.
	maxIdleInterval = 30 * time.Second
	// S3HeadSpacing is Config.HeadSpacing for S3. R2 and GCS allow one write a second to an object.
	S3HeadSpacing = 1100 * time.Millisecond
)

// confirmIdle returns the current time if the head is due, and a leader confirms that it covers every change.
// Otherwise it returns 0.
func (a *Archiver) confirmIdle(ctx context.Context, closing bool) (through int64) {
	if closing || time.Until(a.chain.dueAt) > 0 || !a.Tail.summary().since.IsZero() {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, interval)
	defer cancel()
	through = a.Wall().UnixMilli()
	if _, err := a.Source.Cluster.FollowerBarrier(ctx); err != nil || !a.Tail.summary().since.IsZero() {
		return 0
	}
	return through
}

// untilSave returns how long the next write of the head must wait.
func (a *Archiver) untilSave() time.Duration { return time.Until(a.chain.savedAt.Add(a.HeadSpacing)) }

// save completes h, stores it and adopts it.
func (a *Archiver) save(ctx context.Context, h archive.Head, closing bool) error {
	c, began, now := &a.chain, time.Now(), a.Wall()
	// Only a confirmation earns a longer pause. Other writes must not postpone the next one.
	pause := min(max(time.Duration(h.Through-h.Last.Time)*time.Millisecond, a.Interval), maxIdleInterval)
	if pause = min(pause, time.UnixMilli(h.Complete()).Add(pause).Sub(now)); closing || pause < a.Interval {
		pause = a.Interval
	}
	h.Due, h.Stopped = now.Add(pause).UnixMilli(), closing && a.Tail.summary().since.IsZero()
	h.Group, h.LocalLogin, h.Groups = a.group(), a.Source.LocalLogin.Load(), a.owners(h.History, now.UnixMilli())
	h.Replaces = slices.Compact(slices.Sorted(slices.Values(slices.Concat(h.Replaces, a.Replaces))))
	timeline := a.Source.Machine.Timeline()
	last, branched := timeline.Last()
	if h.Branches = timeline.Branches; h.Recovered == 0 && (branched || len(h.Replaces) > 0) && last.Cause != system.CausePromote {
		h.Recovered = now.UnixMilli()
	}
	h.UsersChanged = max(h.UsersChanged, a.Tail.usersChanged.Load())
	err := h.Write(ctx, a.Store)
	if c.savedAt = time.Now(); err != nil {
		return err
	}
	if !slices.Equal(h.Groups, c.head.Groups) {
		a.jobs.checkAt = began
	}
	a.advance(h)
	c.unsaved, c.delayed, c.dueAt = false, time.Since(began) > interval, began.Add(pause)
	return nil
}

// group returns archive.BaseHeader.Group. A new group's state has no name at first.
func (a *Archiver) group() string {
	name := a.Group
	if s := a.Source.Machine.Shards(); s != nil {
		name = s.Self
	}
	if name == shard.Home {
		return ""
	}
	return name
}

// owners returns h.Groups, brought up to date.
func (a *Archiver) owners(h archive.History, now int64) (all []archive.Owner) {
	current := otherOwners(a.Source.Machine.Shards())
	for _, o := range h.Groups {
		if i := slices.IndexFunc(current, func(g archive.Owner) bool { return g.ID == o.ID }); i >= 0 {
			o.To, current = 0, slices.Delete(current, i, i+1)
		} else if o.To == 0 {
			o.To = now
		}
		if o.To == 0 || o.To >= h.Oldest.Time {
			all = append(all, o)
		}
	}
	for _, o := range current {
		o.From = a.Tail.ownerSince(o.ID)
		all = append(all, o)
	}
	return all
}

// otherOwners returns the other groups that own slots, if s belongs to the home group. A recovered home group
// has none, because its directory may still name the groups of the previous history.
func otherOwners(s *shard.State) (owners []archive.Owner) {
	if !s.Sharded() || !s.IsHome() || s.Status == shard.Recovered {
		return nil
	}
	owns := make(map[string]bool)
	for _, span := range s.Owners {
		owns[span.Group] = true
	}
	for _, g := range s.Groups {
		if owns[g.Name] && g.Name != shard.Home {
			owners = append(owners, archive.Owner{Name: g.Name, ID: g.ID})
		}
	}
	return owners
}
