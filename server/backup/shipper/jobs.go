package shipper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/observe/events"
)

const (
	// maxPruneInterval caps the time between prunings.
	maxPruneInterval = time.Hour
	// maxBaseAge is the age at which a base is replaced even if little has changed. It bounds what a
	// damaged segment can cost. A quarter of Config.KeepFor applies if that is shorter.
	maxBaseAge = 6 * time.Hour
	// maxBaseBackoff caps the delay after a failed base.
	maxBaseBackoff = time.Minute
	// maxJobs is the number of jobs that can run at once.
	maxJobs = 2
)

// background tracks the slow jobs, a base and the upkeep, which run while the segments continue.
type background struct {
	done chan func() // receives the end of a job, for Archiver.run to call

	writingBase bool
	baseLost    bool  // the newest base is lost, but an older one makes up for it
	err         error // why the last base failed, or nil
	backoff     time.Duration
	retryAt     time.Time

	checking           bool
	checkAt            time.Time
	pruneDue           bool
	checkErr, pruneErr error // of the last attempts
}

// startBaseIfDue starts a base if the chain has none with the current key. Otherwise it waits until the
// segments outweigh the previous base, so that bases at most double the archive's size.
func (a *Archiver) startBaseIfDue(ctx context.Context) {
	h, j := a.chain.head, &a.jobs
	if !a.chain.writing {
		j.err = nil
		return
	}
	age, maxAge := a.Wall().Sub(time.UnixMilli(h.Base.Time)), min(cmp.Or(a.KeepFor/4, maxBaseAge), maxBaseAge)
	due := h.Base.Index == 0 || h.Rekey || j.baseLost || a.chain.appended && age >= a.Every && (h.Logged >= h.BaseSize || age >= maxAge)
	if !due || j.writingBase || time.Now().Before(j.retryAt) {
		return
	}
	j.writingBase = true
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
	b.Group, b.LocalLogin = a.group(), a.Source.LocalLogin.Load()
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
		err = a.checker.readBack(ctx, b.File(), a.Source.Paced(ctx, io.Discard))
	}
	if err == nil {
		a.Log.Info("archive base written", "file", a.Store.Location(b.File().Name()), "index", index, "bytes", size, "took", time.Since(start).Round(time.Millisecond))
		a.Events.Add(events.Event{Kind: events.Backup, Text: "archive base written", Index: index})
	}
	return b.At, size, err
}

func (a *Archiver) finishBase(at archive.Point, size int64, err error) {
	c, j := &a.chain, &a.jobs
	switch j.writingBase = false; {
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
			c.head.Base, c.head.BaseSize, c.head.Logged, c.head.Rekey, c.unsaved = at, size, 0, false, true
			c.head.Oldest, j.baseLost, j.checkAt = cmp.Or(c.head.Oldest, at), false, time.Now()
		}
	}
}
