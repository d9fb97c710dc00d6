package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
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

// DirFault is the result of checking the data directory.
type DirFault struct {
	Err      error        // what is missing, or nil
	recreate func() error // recreates the file from memory; nil if that is impossible
}

// DirMonitor checks that the data directory's paths still lead to the open files. If the files are
// deleted, moved or hidden by a mount, writes succeed but are lost.
type DirMonitor struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger
	Dir   *datadir.Dir

	Leadership  Leadership
	Lifecycle   Lifecycle
	Outbox      Outbox
	Snapshotter Snapshotter
	Transferer  Transferer

	writing chan error // result of the replacement snapshot in progress, or nil
	retryAt time.Time  // earliest retry after a failure to recreate a file
}

// Run recreates missing files where possible and reports a fatal error otherwise. It ignores the
// directory of a removed node, which no longer writes anything important.
func (w *DirMonitor) Run() {
	// Some file systems have unstable inode numbers. There, only a missing name is a fault.
	unstableInodes := errors.Is(w.Detached(w.Check).Err, logstore.ErrReplaced)
	before := ""
	var quiet replica.IdleFilter // an idle node has no new writes to lose
	for w.Tasks.Ctx.Err() == nil {
		f := w.Detached(w.Check)
		switch {
		case f.Err == nil, unstableInodes && errors.Is(f.Err, logstore.ErrReplaced), w.State.Identity().State == datadir.Left:
			before = ""
			for w.Tasks.Ticker.Await(w.Tasks.Ctx, dirCheckInterval); w.Tasks.Ctx.Err() == nil && quiet.Skip(w.State, w.Tasks.Ticker); {
				w.Tasks.Ticker.Await(w.Tasks.Ctx, dirCheckInterval)
			}
			continue
		case before != f.Err.Error():
			before = f.Err.Error()
		case f.recreate == nil:
			w.exit(f.Err)
			return
		default:
			w.recreate(f)
		}
		task.Sleep(w.Tasks.Ctx, confirmDelay)
	}
}

// recreate restores a missing file. A failure, such as a full disk, is retried later; the node
// keeps running because the contents are in memory.
func (w *DirMonitor) recreate(f DirFault) {
	if time.Now().Before(w.retryAt) {
		return
	}
	if err := f.recreate(); err != nil && w.Tasks.Ctx.Err() == nil {
		w.retryAt = time.Now().Add(recreateBackoff)
		w.Log.Error("a file of the data directory was removed, and cannot be made anew; until it is, this node must not be stopped", "missing", f.Err, "error", err)
	}
}

// Detached runs check in a goroutine that shutdown does not wait for, because check can hang
// forever on a dead file server.
func (w *DirMonitor) Detached(check func() DirFault) DirFault {
	found := make(chan DirFault, 1)
	go func() { found <- check() }()
	select {
	case f := <-found:
		return f
	case <-w.Tasks.Ctx.Done():
		return DirFault{}
	}
}

// Check verifies the directory and the open files, then the files that can be recreated.
func (w *DirMonitor) Check() DirFault {
	d, r := w.Dir, w.State.Raft.Load()
	if err := d.CheckPath(); err != nil {
		return DirFault{Err: err}
	}
	if r != nil {
		if err := cmp.Or(r.Votes.Present(), r.Logs.Present(), r.Snaps.Present()); err != nil {
			return DirFault{Err: err}
		}
		if err := r.Snaps.Against(r.Votes); errors.Is(err, logstore.ErrMissing) {
			return DirFault{err, func() error { return w.writeSnapshot(r) }}
		}
	}
	if err := d.CheckIdentity(); err != nil {
		return DirFault{err, w.writeIdentity}
	}
	if err := d.CheckLock(); err != nil {
		return DirFault{err, func() error { return w.logRecreated(datadir.LockFile, d.TakeLock()) }}
	}
	return DirFault{}
}

// logRecreated logs a recreated file if err is nil, and returns err.
func (w *DirMonitor) logRecreated(what string, err error) error {
	if err == nil {
		w.Log.Warn("somebody removed a file of the data directory; it was made anew, but the next one may be one that cannot be: find out who removes files there", "data-dir", w.Dir.Path(), "file", what)
	}
	return err
}

// writeIdentity rewrites identity.json, unless a concurrent state transition is about to.
func (w *DirMonitor) writeIdentity() error {
	tried, err := w.Lifecycle.RewriteIdentity()
	if !tried {
		return nil
	}
	return w.logRecreated(datadir.IdentityFile, err)
}

// writeSnapshot starts a snapshot to replace a deleted one, or collects its result. Without a
// snapshot the compacted log could not be replayed at the next start. It does not block.
func (w *DirMonitor) writeSnapshot(r *replica.RaftNode) error {
	if w.writing == nil {
		w.writing = make(chan error, 1)
		w.Tasks.Go(func() { w.writing <- w.Snapshotter.Write(w.Tasks.Ctx, replica.TrailingLogs) })
	}
	select {
	case err := <-w.writing:
		w.writing = nil
		return w.logRecreated("the newest snapshot", cmp.Or(err, r.Snaps.Against(r.Votes)))
	default:
		return nil
	}
}

// exit reports a fatal error, because anything this node acknowledges would be lost. A leader first
// transfers leadership, which brings its successor up to date. A follower exits at once so that it
// stops counting toward the quorum.
func (w *DirMonitor) exit(why error) {
	if _, leads := w.Leadership.Serving(); leads && len(w.State.OtherVoters()) > 0 {
		w.Outbox.Seal() // acknowledge nothing further
		ctx, cancel := context.WithTimeout(w.Tasks.Ctx, exitTransferTimeout)
		defer cancel()
		if err := w.Transferer.TransferTo(ctx, ""); err != nil {
			w.Log.Warn("leadership not handed over", "error", err)
		}
	}
	remedy := "if it is lost, restore it from a backup"
	if len(w.State.OtherVoters()) > 0 {
		remedy = fmt.Sprintf("if it is lost, run RAFT.LEAVE %s at a member and join this node anew", w.State.ID)
	}
	w.Tasks.Fail(fmt.Errorf("%w, and what is written now would be lost with this process: put it back (mount its volume, undo the move) and start this node again; %s", why, remedy))
}
