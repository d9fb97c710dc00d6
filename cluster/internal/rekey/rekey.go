// Package rekey replaces the log segments and snapshots that are not encrypted with a node's primary
// key, after encryption was turned on or the key has changed. It does not know the files' formats.
package rekey

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/sys/throttle"
)

const (
	checkInterval = 250 * time.Millisecond
	// The delay after a failure doubles from minBackoff to maxBackoff, because an attempt can write a
	// whole snapshot.
	minBackoff = time.Second
	maxBackoff = time.Minute
)

// Snapshotter takes snapshots. It is implemented by snapshot.Snapshotter.
type Snapshotter interface {
	Allowed() bool
	Write(ctx context.Context, trailing uint64) error
}

// Rekeyer replaces a node's stale files. The keys do not change while a process runs, so it works only
// once per start.
type Rekeyer struct {
	State       *replica.State
	Tasks       *task.Group
	Log         *slog.Logger
	Dir         *datadir.Dir
	Keys        *keyring.Keyring // nil if encryption is off
	Snapshotter Snapshotter
}

// Run returns once all files that the node maintains are encrypted with the primary key.
func (k *Rekeyer) Run() {
	ctx := k.Tasks.Ctx
	if k.Keys == nil || k.State.Changed.Until(ctx, func() bool { return k.State.Raft.Load() != nil }) != nil {
		return
	}
	for backoff := sleep.NewBackoff(minBackoff, maxBackoff); ctx.Err() == nil && k.State.Identity().State != datadir.Left; {
		report, err := k.Dir.KeyReport(k.Keys)
		if stale := report.Stale(); err == nil && !slices.ContainsFunc(stale, isLive) {
			k.logResult(stale)
			return
		}
		if r := k.State.Raft.Load(); r != nil {
			err = errors.Join(err, k.replace(ctx, r))
		}
		if err != nil && ctx.Err() == nil {
			k.Log.Warn("cannot encrypt the existing data files with the first key; retrying", "error", err)
			backoff.Wait(ctx)
		}
		k.Tasks.Ticker.Await(ctx, checkInterval)
	}
}

func isLive(f api.KeyFile) bool { return !f.Leftover }

// replace does as much as is possible now. The log goes first, because it may need a new snapshot,
// which makes a copy of the old one unnecessary.
func (k *Rekeyer) replace(ctx context.Context, r *replica.RaftNode) error {
	if err := r.Segments.Rekey(r.SnapshotIndex()); err != nil {
		return err
	}
	if r.Disk.Low() { // a snapshot would take the space that is reserved for the log
		return errors.New("the disk is nearly full")
	}
	through, stale := r.Segments.Stale()
	if !stale {
		return r.Snaps.Rekey(func(w io.Writer) io.Writer { return throttle.NewWriter(ctx, w, func() float64 { return 0 }) })
	}
	if applied := k.State.Applied.Index.Load(); applied >= through && applied > r.SnapshotIndex() && k.Snapshotter.Allowed() {
		return k.Snapshotter.Write(ctx, replica.TrailingLogs)
	}
	return nil
}

func (k *Rekeyer) logResult(leftovers []api.KeyFile) {
	if len(leftovers) == 0 {
		k.Log.Info("all data files are encrypted with the first key", "key", k.Keys.Primary())
		return
	}
	k.Log.Warn("the log and snapshots are encrypted with the first key, but files that the node does not use are not; delete them",
		"key", k.Keys.Primary(), "files", len(leftovers), "first", k.Dir.File(leftovers[0].Path))
}
