package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/events"
)

const (
	// maxPruneInterval caps the time between prunings.
	maxPruneInterval = time.Hour
	// maxBaseAge is the age at which a base is replaced even if little has changed. It bounds what a
	// damaged segment can cost. A quarter of Config.KeepFor applies if that is shorter.
	maxBaseAge = 6 * time.Hour
	// maxBaseBackoff caps the delay after a failed base.
	maxBaseBackoff = time.Minute
)

// background tracks the slow jobs, writing a base and pruning, which run one at a time while the
// segments continue.
type background struct {
	running bool
	done    chan func() // receives the end of the running job, for Archiver.run to call
	err     error       // why the last base failed, or nil
	backoff time.Duration
	retryAt time.Time
}

// startBaseIfDue starts a base if the chain has none. Otherwise it waits until the segments outweigh
// the previous base, so that bases at most double the archive's size.
func (a *Archiver) startBaseIfDue(ctx context.Context) {
	h, j := a.chain.head, &a.jobs
	if !a.chain.writing {
		j.err = nil
		return
	}
	age, maxAge := a.Wall().Sub(time.UnixMilli(h.Base.Time)), min(cmp.Or(a.KeepFor/4, maxBaseAge), maxBaseAge)
	due := h.Base.Index == 0 || a.chain.appended && age >= a.Every && (h.Logged >= h.BaseSize || age >= maxAge)
	if !due || j.running || time.Now().Before(j.retryAt) {
		return
	}
	j.running = true
	go func() {
		at, size, err := a.writeBase(ctx, h.Cluster)
		j.done <- func() { a.finishBase(at, size, err) }
	}()
}

func (a *Archiver) writeBase(ctx context.Context, cluster string) (at archive.Point, size int64, err error) {
	start := time.Now()
	snap, now, release, err := a.Source.TakeSnapshot(ctx)
	if err != nil {
		return at, 0, err
	}
	defer release()
	index := snap.Position().Index
	b := archive.BaseHeader{Cluster: cluster, At: archive.Point{Index: index, ID: a.Tail.id(index), Time: now}}
	if s := snap.Shards(); !s.IsHome() {
		b.Group = s.Self
	}
	out, err := a.Store.Create(ctx, b.File().Name(), a.Source.Machine.Bytes())
	if err != nil {
		return at, 0, err
	}
	defer out.Abort()
	snap.SinglePass()
	if _, err = out.Write(b.Encode()); err == nil {
		size, err = snap.WriteValidated(a.Source.Paced(ctx, out))
	}
	if release(); err == nil {
		err = out.Commit()
	}
	if err == nil {
		a.Log.Info("archive base written", "file", a.Store.Location(b.File().Name()), "index", index, "bytes", size, "took", time.Since(start).Round(time.Millisecond))
		a.Events.Add(events.Event{Kind: events.Backup, Text: "archive base written", Index: index})
	}
	return b.At, size, err
}

func (a *Archiver) finishBase(at archive.Point, size int64, err error) {
	c, j := &a.chain, &a.jobs
	switch {
	case errors.Is(err, backup.ErrNotCurrent): // not the archive's failure
		j.retryAt = time.Now().Add(interval)
	case err != nil:
		j.backoff = min(2*j.backoff+interval, maxBaseBackoff)
		j.err, j.retryAt = fmt.Errorf("base snapshot: %w", err), time.Now().Add(j.backoff)
		a.mu.Lock()
		a.status.Failures++
		a.mu.Unlock()
	default:
		if j.err, j.backoff = nil, 0; c.writing && at.Index >= c.head.Start {
			c.head.Base, c.head.BaseSize, c.head.Logged, c.unsaved = at, size, 0, true
		}
	}
}

// startPrune removes old files. The listing also shows whether files of the current chain have
// disappeared, in which case the chain needs a new base.
func (a *Archiver) startPrune(ctx context.Context) {
	h, j := a.chain.head, &a.jobs
	if j.running || h.Cluster == "" || a.chain.forked {
		return
	}
	j.running = true
	go func() {
		end, listed := a.prune(ctx, h.Cluster)
		j.done <- func() {
			if c := &a.chain; listed && h.Base.Index != 0 && end.Index < h.Last.Index && c.writing && c.head.Base == h.Base {
				a.reportGap(end, "a file is missing")
				c.head.Base, c.head.Start, c.unsaved = archive.Point{}, c.head.Last.Index, true
			}
		}
	}()
}

// prune returns the newest restorable point. listed is false if the store cannot be listed.
func (a *Archiver) prune(ctx context.Context, cluster string) (end archive.Point, listed bool) {
	catalogs, err := archive.List(ctx, a.Store, cluster)
	if err != nil || len(catalogs) == 0 { // the next step reports an unreachable store
		return end, err == nil
	}
	if ranges := catalogs[0].Ranges(); len(ranges) > 0 {
		end = ranges[len(ranges)-1].To
	}
	var cutoff time.Time
	if a.KeepFor > 0 {
		cutoff = a.Wall().Add(-a.KeepFor)
	}
	if err := catalogs[0].Prune(ctx, cutoff); err != nil && ctx.Err() == nil {
		a.Log.Warn("cannot remove old archive files; will retry", "error", err)
	}
	return end, true
}
