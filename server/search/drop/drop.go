// Package drop deletes the documents of the indexes that a long FT.DROPINDEX DD has marked as dropped.
//
// The marks are replicated, so whichever node leads continues the work. Every step is idempotent, and a new leader asks
// the groups how far the scan has come. The package does not know how a step reaches its group.
package drop

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/search/ddl"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

const (
	retryDelay = 50 * time.Millisecond
	// stepTimeout limits one attempt at a step. A step that keeps failing for as long is logged.
	stepTimeout = 30 * time.Second
)

// Config connects a Worker to its node.
type Config struct {
	Catalog func() *schema.Catalog
	// Leads reports whether this node leads the group that owns the catalog.
	Leads func() bool
	// Stride runs a result of ddl.DelDocs in the group that serves its cursor, and returns the next cursor.
	Stride func(ctx context.Context, args [][]byte) (next int64, err error)
	// Progress runs a result of ddl.DropProgress in all groups, and returns the highest reply.
	Progress func(ctx context.Context, args [][]byte) (cursor int64, err error)
	// Finish runs a result of ddl.EndDrop.
	Finish func(ctx context.Context, args [][]byte) error
	Log    *slog.Logger
}

// A Worker finishes drops while its node leads.
type Worker struct {
	Config
	changed chan struct{}
}

// New returns a Worker, which is idle until Run is called.
func New(cfg Config) *Worker { return &Worker{Config: cfg, changed: make(chan struct{}, 1)} }

// Notify reports that the catalog has changed. It does not block.
func (w *Worker) Notify() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// Run works until ctx is done. Without a drop it only waits.
func (w *Worker) Run(ctx context.Context) {
	for {
		w.drain(ctx)
		select {
		case <-w.changed:
		case <-ctx.Done():
			return
		}
	}
}

// progress is the position of a drop's scan.
type progress struct {
	cursor  int64
	known   bool // no group has passed cursor
	scanned bool
}

// drain returns once there are no drops. They take turns, so a short drop does not wait for a long one.
func (w *Worker) drain(ctx context.Context) {
	byID, advanced, warn := make(map[uint64]progress), time.Now(), rate.Sometimes{Interval: time.Minute}
	for len(w.Catalog().Drops()) > 0 && ctx.Err() == nil {
		if !w.Leads() {
			sleep.For(ctx, retryDelay)
			byID, advanced = nil, time.Now()
			continue
		}
		next := make(map[uint64]progress)
		for _, d := range w.Catalog().Drops() {
			var err error
			if next[d.ID], err = w.step(ctx, d, byID[d.ID]); err == nil {
				advanced = time.Now()
			} else if sleep.For(ctx, retryDelay) && time.Since(advanced) > stepTimeout {
				warn.Do(func() {
					w.Log.Warn("cannot delete the documents of a dropped index; retrying", "index", d.Name, "error", err)
				})
			}
		}
		byID = next
	}
}

// step runs the next step of a drop. After an error the outcome may be open, so the progress is not known.
func (w *Worker) step(ctx context.Context, d schema.Drop, p progress) (progress, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if p.scanned {
		return p, w.Finish(ctx, ddl.EndDrop(d))
	}
	if d.Listed && !p.known { // slots may have moved to a group that does not know that they were scanned
		cursor, err := w.Progress(ctx, ddl.DropProgress(d))
		return progress{cursor: max(cursor, p.cursor), known: err == nil}, err
	}
	next, err := w.Stride(ctx, ddl.DelDocs(d, p.cursor))
	if err != nil {
		return progress{cursor: p.cursor}, err
	}
	return progress{cursor: next, known: true, scanned: next == 0}, nil
}
