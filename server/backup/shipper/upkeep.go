package shipper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/observe/events"
)

const (
	// The time between checks grows with the number of files, so that listing them has a fixed cost.
	minCheckInterval = 10 * time.Second
	checkTimePerFile = 5 * time.Millisecond
	// maxGaps limits the gaps in the head.
	maxGaps = 16
	// maxGroupDelay is how overdue another group's head may be before the group counts as absent.
	maxGroupDelay = 2 * time.Minute
)

// upkeep is one round of verifying and pruning.
type upkeep struct {
	head  archive.Head // when the round began
	began time.Time
	prune bool

	found           *survey // nil after a listErr
	oldest          archive.Point
	absent          []string
	groupGaps       []archive.Gap
	listErr, pruned error
}

// startUpkeepIfDue starts a round on the writer. A node that is failing prunes too, because the disk may be full.
func (a *Archiver) startUpkeepIfDue(ctx context.Context, failing bool) {
	c, j := &a.chain, &a.jobs
	due := c.writing && time.Until(j.checkAt) <= 0 || j.pruneDue && (c.writing || failing)
	if !due || j.checking || c.head.Cluster == "" || c.forked {
		return
	}
	u := &upkeep{head: c.head, began: a.Wall(), prune: j.pruneDue}
	j.checking, j.pruneDue, j.checkAt = true, false, time.Time{}
	go func() {
		a.runUpkeep(ctx, u)
		j.done <- func() {
			if j.checking = false; ctx.Err() == nil {
				a.finishUpkeep(u)
			}
		}
	}()
}

func (a *Archiver) runUpkeep(ctx context.Context, u *upkeep) {
	h := &u.head
	if u.found, u.listErr = a.checker.check(ctx, h.Cluster, max(h.Last.Index, h.Base.Index)); u.listErr != nil {
		return
	}
	var cutoff time.Time // only a verified base may displace older files
	u.oldest = cmp.Or(h.Oldest, u.found.first)
	for _, b := range u.found.verified {
		if at := time.UnixMilli(b.Last.Time); a.KeepFor > 0 && u.began.Sub(at) >= a.KeepFor {
			u.oldest, cutoff = b.Last, at
		}
	}
	if u.prune {
		u.pruned = errors.Join(u.found.Prune(ctx, cutoff), a.prunePredecessors(ctx, h))
	}
	for _, g := range h.Groups {
		a.checkGroup(ctx, g, u)
	}
}

// checkGroup records what this store is known to be missing from another group's archive.
func (a *Archiver) checkGroup(ctx context.Context, g archive.Owner, u *upkeep) {
	h, err := archive.ReadHead(ctx, a.Store, g.ID)
	if err != nil && !archive.IsLost(err) {
		u.found.err = err
		return
	}
	// The head of a new group names its first base a moment after the group has begun to accept slots.
	isNew := a.Wall().Sub(time.UnixMilli(g.From)) < minCheckInterval+a.Interval
	if g.To == 0 && (err != nil || h.Overdue(a.Wall()) > maxGroupDelay || h.Base.Index == 0 && !isNew) {
		u.absent = append(u.absent, g.Name)
	}
	retained := int64(0)
	if a.KeepFor > 0 {
		retained = a.Wall().Add(-a.KeepFor).UnixMilli()
	}
	add := func(from, to int64) {
		if to > max(g.From, retained)+shard.MaxSkew && (g.To == 0 || from < g.To) {
			u.groupGaps = append(u.groupGaps, archive.Gap{From: archive.Point{Time: from}, To: archive.Point{Time: to}})
		}
	}
	if g.From != 0 && err == nil {
		add(g.From, h.Oldest.Time)
	} else if g.From != 0 {
		add(g.From, g.To)
	}
	for _, gap := range h.Gaps {
		add(gap.From.Time, gap.To.Time)
	}
}

// finishUpkeep publishes what a round has found, and schedules the next.
func (a *Archiver) finishUpkeep(u *upkeep) {
	c, j, s, wait := &a.chain, &a.jobs, u.found, minCheckInterval
	if s != nil && (s.complete || s.err != nil) {
		wait = max(wait, time.Duration(len(s.Segments))*checkTimePerFile)
	}
	j.checkAt = cmp.Or(j.checkAt, time.Now().Add(wait)) // it is set if a check was requested meanwhile
	if s == nil {
		a.noteUpkeep(&j.checkErr, "list the archive", u.listErr)
		return
	}
	if a.noteUpkeep(&j.checkErr, "verify the archive", s.err); u.prune {
		a.noteUpkeep(&j.pruneErr, "remove old archive files", u.pruned)
	}
	if len(s.damage) > 0 {
		a.Log.Error("archive files are damaged", "files", len(s.damage), "first", s.damage[0])
		a.Events.Add(events.Event{Kind: events.Backup, Text: s.damage[0].Error()})
	}
	if !c.writing || c.head.Base != u.head.Base || c.head.Start != u.head.Start {
		return
	}
	// A new base may be ahead of the segments.
	gaps := slices.DeleteFunc(s.Gaps(u.oldest), func(g archive.Gap) bool { return g.From.Index >= u.head.Last.Index })
	gaps = append(gaps, u.groupGaps...)
	slices.SortStableFunc(gaps, func(a, b archive.Gap) int { return cmp.Compare(a.To.Time, b.To.Time) })
	gaps = gaps[max(len(gaps)-maxGaps, 0):]
	h := &c.head
	c.unsaved = c.unsaved || !slices.Equal(gaps, h.Gaps) || !slices.Equal(u.absent, h.Absent) || u.oldest.Index != h.Oldest.Index
	if h.Gaps, h.Absent, h.Oldest = gaps, u.absent, u.oldest; s.complete {
		h.Verified = u.began.UnixMilli()
	}
	a.repair(u)
}

// repair arranges for a new base if the chain's base, or a later file, is lost.
func (a *Archiver) repair(u *upkeep) {
	var end archive.Point
	if ranges := u.found.Ranges(); len(ranges) > 0 {
		end = ranges[len(ranges)-1].To
	}
	switch c := &a.chain; {
	case u.head.Base.Index == 0:
	case end.Index < u.head.Last.Index:
		a.reportGap(end, "a file is missing or damaged")
		c.head.Base, c.head.Start, c.unsaved = archive.Point{}, c.head.Last.Index, true
	case !slices.ContainsFunc(u.found.Bases, func(b archive.File) bool { return b.Last.Index >= u.head.Base.Index }):
		a.jobs.baseLost = true
	}
}

// noteUpkeep stores the outcome of a task, and logs the first of a series of failures.
func (a *Archiver) noteUpkeep(last *error, task string, err error) {
	if err != nil {
		if *last == nil {
			a.Log.Warn("cannot "+task+"; will retry", "error", err)
		}
		err = fmt.Errorf("cannot %s: %w", task, err)
	}
	*last = err
}
