// Package task runs a node's background goroutines and provides the signals and locks that they
// share. It knows nothing about Raft.
package task

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// To keep an idle node from waking the CPU, all loops share one ticker and poll quickly only while
// they have work. See "Idle nodes" in cluster/sys/DESIGN.md.
const (
	// IdleInterval is the polling interval of a loop with no pending work.
	IdleInterval = 4 * ticker.MinPeriod
	// QuiescentInterval is how often expensive checks (system calls or RPCs) run while the log is
	// not growing.
	QuiescentInterval = 4 * IdleInterval
)

// Group runs a node's background goroutines and collects its first fatal error.
type Group struct {
	Ctx    context.Context // canceled at shutdown
	Cancel context.CancelFunc
	Ticker *ticker.Ticker // schedules all periodic work

	wg    sync.WaitGroup
	fatal chan error
}

// NewGroup returns an empty group. A nil t means the process-wide ticker.
func NewGroup(t *ticker.Ticker) *Group {
	ctx, cancel := context.WithCancel(context.Background())
	return &Group{Ctx: ctx, Cancel: cancel, Ticker: t, fatal: make(chan error, 1)}
}

// Go runs f in a new goroutine. f must return soon after Ctx is canceled.
func (g *Group) Go(f func()) { g.wg.Go(f) }

// Wait waits for all goroutines started by Go.
func (g *Group) Wait() { g.wg.Wait() }

// Fatal returns the channel that receives the error passed to Fail.
func (g *Group) Fatal() <-chan error { return g.fatal }

// Fail reports a fatal error. Only the first error is kept.
func (g *Group) Fail(err error) {
	select {
	case g.fatal <- err:
	default:
	}
}

// AwaitTick waits for the next tick of period d. If busy is false, the period is raised to at least
// IdleInterval.
func (g *Group) AwaitTick(busy bool, d time.Duration) {
	if !busy {
		d = max(d, IdleInterval)
	}
	g.Ticker.Await(g.Ctx, d)
}
