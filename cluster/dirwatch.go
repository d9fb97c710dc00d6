package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
)

const (
	// The data directory is checked every dirCheckInterval. A fault counts only if it is still
	// present after confirmDelay.
	dirCheckInterval = 250 * time.Millisecond
	confirmDelay     = 100 * time.Millisecond
	// recreateBackoff is the delay after a failed attempt to recreate a file.
	recreateBackoff = 10 * time.Second
	// exitTransferTimeout limits the leadership transfer of a node that has lost its directory.
	exitTransferTimeout = 2 * time.Second
)

// dirFault is the result of checking the data directory.
type dirFault struct {
	err      error        // what is missing, or nil
	recreate func() error // recreates the file from memory; nil if that is impossible
}

// dirMonitor checks that the data directory's paths still lead to the open files. If the files are
// deleted, moved or hidden by a mount, writes succeed but are lost.
type dirMonitor struct {
	state *core
	tasks *taskGroup
	log   *slog.Logger
	dir   *datadir.Dir

	leadership  *tracker
	lifecycle   *lifecycle
	outbox      *outbox
	snapshotter *snapshotter
	transferer  *transferer

	writing chan error // result of the replacement snapshot in progress, or nil
	retryAt time.Time  // earliest retry after a failure to recreate a file
}

// run recreates missing files where possible and reports a fatal error otherwise. It ignores the
// directory of a removed node, which no longer writes anything important.
func (w *dirMonitor) run() {
	// Some file systems have unstable inode numbers. There, only a missing name is a fault.
	unstableInodes := errors.Is(w.detached(w.check).err, logstore.ErrReplaced)
	before := ""
	var quiet idleFilter // an idle node has no new writes to lose
	for w.tasks.ctx.Err() == nil {
		f := w.detached(w.check)
		switch {
		case f.err == nil, unstableInodes && errors.Is(f.err, logstore.ErrReplaced), w.state.identity().State == datadir.Left:
			before = ""
			for w.tasks.ticker.Await(w.tasks.ctx, dirCheckInterval); w.tasks.ctx.Err() == nil && quiet.skip(w.state, w.tasks.ticker); {
				w.tasks.ticker.Await(w.tasks.ctx, dirCheckInterval)
			}
			continue
		case before != f.err.Error():
			before = f.err.Error()
		case f.recreate == nil:
			w.exit(f.err)
			return
		default:
			w.recreate(f)
		}
		sleep(w.tasks.ctx, confirmDelay)
	}
}

// recreate restores a missing file. A failure, such as a full disk, is retried later; the node
// keeps running because the contents are in memory.
func (w *dirMonitor) recreate(f dirFault) {
	if time.Now().Before(w.retryAt) {
		return
	}
	if err := f.recreate(); err != nil && w.tasks.ctx.Err() == nil {
		w.retryAt = time.Now().Add(recreateBackoff)
		w.log.Error("a file of the data directory was removed, and cannot be made anew; until it is, this node must not be stopped", "missing", f.err, "error", err)
	}
}

// detached runs check in a goroutine that shutdown does not wait for, because check can hang
// forever on a dead file server.
func (w *dirMonitor) detached(check func() dirFault) dirFault {
	found := make(chan dirFault, 1)
	go func() { found <- check() }()
	select {
	case f := <-found:
		return f
	case <-w.tasks.ctx.Done():
		return dirFault{}
	}
}

// check verifies the directory and the open files, then the files that can be recreated.
func (w *dirMonitor) check() dirFault {
	d, r := w.dir, w.state.raft.Load()
	if err := d.CheckPath(); err != nil {
		return dirFault{err: err}
	}
	if r != nil {
		if err := cmp.Or(r.votes.Present(), r.logs.Present(), r.snaps.Present()); err != nil {
			return dirFault{err: err}
		}
		if err := r.snaps.Against(r.votes); errors.Is(err, logstore.ErrMissing) {
			return dirFault{err, func() error { return w.writeSnapshot(r) }}
		}
	}
	if err := d.CheckIdentity(); err != nil {
		return dirFault{err, w.writeIdentity}
	}
	if err := d.CheckLock(); err != nil {
		return dirFault{err, func() error { return w.logRecreated(datadir.LockFile, d.TakeLock()) }}
	}
	return dirFault{}
}

// logRecreated logs a recreated file if err is nil, and returns err.
func (w *dirMonitor) logRecreated(what string, err error) error {
	if err == nil {
		w.log.Warn("somebody removed a file of the data directory; it was made anew, but the next one may be one that cannot be: find out who removes files there", "data-dir", w.dir.Path(), "file", what)
	}
	return err
}

// writeIdentity rewrites identity.json, unless a concurrent state transition is about to.
func (w *dirMonitor) writeIdentity() error {
	tried, err := w.lifecycle.rewriteIdentity()
	if !tried {
		return nil
	}
	return w.logRecreated(datadir.IdentityFile, err)
}

// writeSnapshot starts a snapshot to replace a deleted one, or collects its result. Without a
// snapshot the compacted log could not be replayed at the next start. It does not block.
func (w *dirMonitor) writeSnapshot(r *raftNode) error {
	if w.writing == nil {
		w.writing = make(chan error, 1)
		w.tasks.Go(func() { w.writing <- w.snapshotter.write(w.tasks.ctx, trailingLogs) })
	}
	select {
	case err := <-w.writing:
		w.writing = nil
		return w.logRecreated("the newest snapshot", cmp.Or(err, r.snaps.Against(r.votes)))
	default:
		return nil
	}
}

// exit reports a fatal error, because anything this node acknowledges would be lost. A leader first
// transfers leadership, which brings its successor up to date. A follower exits at once so that it
// stops counting toward the quorum.
func (w *dirMonitor) exit(why error) {
	if _, leads := w.leadership.serving(); leads && len(w.state.otherVoters()) > 0 {
		w.outbox.seal() // acknowledge nothing further
		ctx, cancel := context.WithTimeout(w.tasks.ctx, exitTransferTimeout)
		defer cancel()
		if err := w.transferer.transferTo(ctx, ""); err != nil {
			w.log.Warn("leadership not handed over", "error", err)
		}
	}
	remedy := "if it is lost, restore it from a backup"
	if len(w.state.otherVoters()) > 0 {
		remedy = fmt.Sprintf("if it is lost, run RAFT.LEAVE %s at a member and join this node anew", w.state.id)
	}
	w.tasks.fail(fmt.Errorf("%w, and what is written now would be lost with this process: put it back (mount its volume, undo the move) and start this node again; %s", why, remedy))
}
