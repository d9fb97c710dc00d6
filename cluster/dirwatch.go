package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
)

const (
	// lookPause is the time between two checks of the data directory. A fault counts only
	// if it is still there after sureAfter.
	lookPause = 250 * time.Millisecond
	sureAfter = 100 * time.Millisecond
	// mendPause is the time between two attempts to make a file again.
	mendPause = 10 * time.Second
	// partingTime is what a leader without its directory may take to hand over.
	partingTime = 2 * time.Second
)

// finding is what a check of the data directory found.
type finding struct {
	err  error        // what is missing, or nil
	mend func() error // makes the file again from memory; nil if that is impossible
}

// dirWatch checks whether the paths still lead to the files that this node writes. If
// they were deleted, moved or hidden by another mount, writes succeed but are lost.
type dirWatch struct {
	*core
	leadership  *leadership
	lifecycle   *lifecycle
	outbox      *outbox
	snapshotter *snapshotter
	transfers   *transfers

	writing chan error // the result of a snapshot that replaces a removed one; nil if none is being written
	again   time.Time  // when to try again after a failed attempt to make a file
}

// watch ends the process if the data directory is lost, and replaces files that can be
// made again. The directory of a removed node may be deleted, because that node writes
// nothing important.
func (w *dirWatch) watch() {
	// Some file systems give a file a new inode number each time. On those, only missing
	// names mean anything.
	numberless := errors.Is(w.aside(w.look).err, logstore.ErrReplaced)
	before := ""
	var quiet lull // what is not written cannot be lost
	for w.ctx.Err() == nil {
		f := w.aside(w.look)
		switch {
		case f.err == nil, numberless && errors.Is(f.err, logstore.ErrReplaced), w.identity().State == datadir.Left:
			before = ""
			for w.cfg.Ticker.Await(w.ctx, lookPause); w.ctx.Err() == nil && quiet.lasts(w.core); {
				w.cfg.Ticker.Await(w.ctx, lookPause)
			}
			continue
		case before != f.err.Error():
			before = f.err.Error()
		case f.mend == nil:
			w.part(f.err)
			return
		default:
			w.mend(f)
		}
		pause(w.ctx, sureAfter)
	}
}

// mend makes the missing file again. If that fails, for example because the disk is full,
// this node continues, because everything is in memory, and tries again later.
func (w *dirWatch) mend(f finding) {
	if time.Now().Before(w.again) {
		return
	}
	if err := f.mend(); err != nil && w.ctx.Err() == nil {
		w.again = time.Now().Add(mendPause)
		w.log.Error("a file of the data directory was removed, and cannot be made anew; until it is, this node must not be stopped", "missing", f.err, "error", err)
	}
}

// aside runs look in a goroutine that Stop does not wait for. If a file server is gone,
// look may never return.
func (w *dirWatch) aside(look func() finding) finding {
	found := make(chan finding, 1)
	go func() { found <- look() }()
	select {
	case f := <-found:
		return f
	case <-w.ctx.Done():
		return finding{}
	}
}

// look checks the directory and all open files, then the files that can be made again.
func (w *dirWatch) look() finding {
	d, r := w.dir, w.raft.Load()
	if err := d.CheckPath(); err != nil {
		return finding{err: err}
	}
	if r != nil {
		if err := cmp.Or(r.votes.Present(), r.logs.Present(), r.snaps.Present()); err != nil {
			return finding{err: err}
		}
		if err := r.snaps.Against(r.votes); errors.Is(err, logstore.ErrMissing) {
			return finding{err, func() error { return w.writeSnapshot(r) }}
		}
	}
	if err := d.CheckIdentity(); err != nil {
		return finding{err, w.writeIdentity}
	}
	if err := d.CheckLock(); err != nil {
		return finding{err, func() error { return w.made(datadir.LockFile, d.TakeLock()) }}
	}
	return finding{}
}

// made logs that a file was made again, unless there was an error.
func (w *dirWatch) made(what string, err error) error {
	if err == nil {
		w.log.Warn("somebody removed a file of the data directory; it was made anew, but the next one may be one that cannot be: find out who removes files there", "data-dir", w.dir.Path(), "file", what)
	}
	return err
}

// writeIdentity writes identity.json again, unless a change of the node's state is about
// to do that.
func (w *dirWatch) writeIdentity() error {
	if !w.lifecycle.mu.TryLock() {
		return nil
	}
	defer w.lifecycle.mu.Unlock()
	return w.made(datadir.IdentityFile, w.dir.Save(w.dir.Identity()))
}

// writeSnapshot writes a snapshot to replace the newest one, which was removed. Without
// it, the log would begin in the middle, and this node could not start again. It does not
// wait until the snapshot is written.
func (w *dirWatch) writeSnapshot(r *raftNode) error {
	if w.writing == nil {
		w.writing = make(chan error, 1)
		w.wg.Go(func() { w.writing <- w.snapshotter.write(w.ctx, trailingLogs) })
	}
	select {
	case err := <-w.writing:
		w.writing = nil
		return w.made("the newest snapshot", cmp.Or(err, r.snaps.Against(r.votes)))
	default:
		return nil
	}
}

// part ends the process, because everything that it acknowledges would be lost. If this
// node leads, it first hands over to another one, which has everything by then. A
// follower ends at once, so that it no longer counts for a majority.
func (w *dirWatch) part(why error) {
	if _, leads := w.leadership.serving(); leads && len(w.otherVoters()) > 0 {
		w.outbox.sealed.Store(true) // nothing more is acknowledged from here on
		ctx, cancel := context.WithTimeout(w.ctx, partingTime)
		defer cancel()
		if err := w.transfers.to(ctx, ""); err != nil {
			w.log.Warn("leadership not handed over", "error", err)
		}
	}
	way := "if it is lost, restore it from a backup"
	if len(w.otherVoters()) > 0 {
		way = fmt.Sprintf("if it is lost, run RAFT.LEAVE %s at a member and join this node anew", w.cfg.NodeID)
	}
	w.fail(fmt.Errorf("%w, and what is written now would be lost with this process: put it back (mount its volume, undo the move) and start this node again; %s", why, way))
}
