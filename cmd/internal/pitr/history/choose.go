package history

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/archive"
)

const (
	// maxWait limits the wait for the head of a history that may have been live at the target time.
	maxWait  = 2 * time.Minute
	headPoll = 250 * time.Millisecond
)

// Choice is the history to restore.
type Choice struct {
	*History
	// Others lists the histories that ran next to it, but were not live at the target time or were promoted away.
	Others []*History
}

// Choose returns the home group's history that was current at t. If the operator has selected a history, it returns
// that history or, for an earlier time, the ancestor that was current then. It fails if the archives do not decide.
func (c *Catalog) Choose(ctx context.Context, t archive.Target) (choice Choice, err error) {
	all := slices.DeleteFunc(slices.Clone(c.Listed), func(h *History) bool { return h.Group != "" })
	if len(all) == 0 {
		all = c.Listed
	}
	switch first := all[0]; {
	case c.chosen && len(all) == 1:
		choice.History = first.lineAt(t.Time)
	case c.chosen, slices.ContainsFunc(all, func(h *History) bool { return h.family != first.family }):
		return choice, fmt.Errorf("%s holds the archives of %d clusters (%s): choose one with --cluster; --list describes them",
			c.store.Location(""), len(all), join(all, func(h *History) string { return h.ID }))
	case t.Time != 0:
		choice, err = c.atTime(ctx, first.family, t.Time)
	case t.Index != 0:
		choice, err = atIndex(ctx, all, t.Index)
	default:
		choice, err = latest(all)
	}
	if err == nil && choice.Files.Empty() && choice.Head.Cluster == "" {
		err = c.errNoArchive(choice.History, all)
	}
	return choice, err
}

// lineAt returns h, or its ancestor at an earlier time.
func (h *History) lineAt(at int64) *History {
	for range h.family.members { // damaged branches could form a cycle
		if parent := h.Parent(); at != 0 && at < h.Branch.Time && parent != nil {
			h = parent
		}
	}
	return h
}

func (c *Catalog) errNoArchive(h *History, listed []*History) error {
	err := fmt.Errorf("history %s was current at that time, but %s has no archive of it", h, c.store.Location(""))
	if i := slices.IndexFunc(listed, func(next *History) bool { return next.Branch.Time > h.Branch.Time }); i >= 0 {
		return fmt.Errorf("%w; the next history here starts with --until %s", err, archive.FormatTime(listed[i].start()+1))
	}
	return err
}

// atTime prefers the newest history that had branched by then.
func (c *Catalog) atTime(ctx context.Context, f *family, at int64) (Choice, error) {
	var newest *History
	for _, h := range f.members {
		if h.retiredBy == nil && (newest == nil || h.Branch.Time <= at) {
			newest = h
		}
	}
	rivals := c.Rivals(ctx, newest, at)
	if len(rivals) > 0 {
		c.await(ctx, newest, at)
	}
	started := newest.start() <= at
	switch live := started && at <= newest.end(); {
	case len(rivals) == 1 && !live && !rivals[0].promotedBy(at): // newest had yet to start, or was a rehearsal
		if !started {
			return Choice{History: rivals[0]}, nil
		}
		return Choice{rivals[0], []*History{newest}}, nil
	case len(rivals) > 0 && !live:
		return Choice{}, errUndecided("it is not known which history was current at that time", append(rivals, newest))
	case len(rivals) > 0:
		return Choice{}, errUndecided("several histories were live at that time", append(rivals, newest))
	}
	others := slices.DeleteFunc(newest.overlapping(), func(h *History) bool { return h.promotedBy(at) })
	if len(others) > 0 {
		if c.await(ctx, newest, at); at > newest.end() {
			return Choice{}, errUndecided("several histories had run side by side, and none is known to have been live at that time", append(others, newest))
		}
	}
	return Choice{newest, others}, ctx.Err()
}

// Rivals returns the histories older than h that were live at a time. One that a promotion had replaced counts from
// its first entry after the promotion, because its nodes may have been down until then. There are no rivals if the
// operator has selected the history, or for the time 0.
func (c *Catalog) Rivals(ctx context.Context, h *History, at int64) (rivals []*History) {
	for _, older := range h.family.members {
		if c.chosen || at == 0 || older.Branch.Time >= h.Branch.Time || older.start() > at {
			continue
		}
		if older.promotedBy(at) {
			if first := older.Files.FirstChange(ctx, older.promotedAt()); first == 0 || first >= at {
				continue
			}
		}
		if older.Head.Overdue(time.Now()) < 0 || older.outlasts(h) { // otherwise it has missed a head since h began
			c.await(ctx, older, at)
		}
		if at <= older.end() {
			rivals = append(rivals, older)
		}
	}
	return rivals
}

// await updates h.Head until it covers a time, or the cluster turns out not to be running.
func (c *Catalog) await(ctx context.Context, h *History, at int64) {
	for began := time.Now(); h.end() < at && h.running() && time.Since(began) < maxWait && ctx.Err() == nil; {
		time.Sleep(headPoll)
		if head, err := archive.ReadHead(ctx, c.store, h.ID); err == nil {
			h.Head = head
		}
	}
}

func (h *History) promotedBy(at int64) bool { return h.promotedAt() != 0 && h.promotedAt() <= at }

// overlapping returns the older histories that were live after h had begun.
func (h *History) overlapping() []*History {
	return slices.DeleteFunc(slices.Clone(h.family.members), func(older *History) bool { return !older.outlasts(h) })
}

// latest returns the newest history, unless it may be a copy of an older one that went on.
func latest(all []*History) (Choice, error) {
	newest := all[len(all)-1]
	others := newest.overlapping()
	undecided := slices.DeleteFunc(slices.Clone(others), func(h *History) bool {
		// A promotion retires the old voters, and also the result of an earlier promotion that was given up.
		return h.promotedAt() != 0 || newest.Branch.Cause == system.CausePromote && !h.running() && h.end() < newest.end()
	})
	if len(undecided) > 0 {
		return Choice{}, errUndecided("several histories have run side by side", append(undecided, newest))
	}
	return Choice{newest, slices.DeleteFunc(others, func(h *History) bool { return !h.running() })}, nil
}

// atIndex returns the only history that has the index.
func atIndex(ctx context.Context, all []*History, index uint64) (Choice, error) {
	matching := slices.DeleteFunc(slices.Clone(all), func(h *History) bool {
		return len(h.Files.Bases) == 0 || index < h.Files.Bases[0].Last.Index || h.Files.End(ctx).Index < index
	})
	switch len(matching) {
	case 0:
		return latest(all)
	case 1:
		return Choice{History: matching[0]}, nil
	}
	return Choice{}, errUndecided(fmt.Sprint("several histories have an entry ", index), matching)
}

func errUndecided(reason string, all []*History) error {
	return fmt.Errorf("%s: %s; choose one with --cluster; --list describes them", reason, join(all, (*History).String))
}

func join(all []*History, name func(*History) string) string {
	var names []string
	for _, h := range all {
		names = append(names, name(h))
	}
	return strings.Join(names, ", ")
}
