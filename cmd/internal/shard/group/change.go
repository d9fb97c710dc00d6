package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
)

const (
	// sendTimeout limits how long a change is retried while the home group has no leader.
	sendTimeout = 30 * time.Second
	barWidth    = 30
	// A change counts as canceled after maxIdleReports consecutive reports that show neither pending work
	// nor its result.
	maxIdleReports = 10
)

var errCanceled = errors.New("the change was canceled or replaced by another; finished moves are not undone")

// A change tracks one RAFT.GROUP command until its moves have finished.
type change struct {
	session *admin.Session
	log     terminal.Log
	cancels bool // the change is itself a cancellation
}

// send runs a RAFT.GROUP command, and retries it during an election. Repeating a change is harmless.
func (c *change) send(ctx context.Context, request []string) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	var transient error
	for {
		switch err := c.session.Change(ctx, sendTimeout, request...); {
		case admin.IsTransient(err):
			if transient == nil {
				c.log.Printf("Waiting for the leader of the home group.")
			}
			transient = err
		case err == nil || ctx.Err() == nil:
			return err
		}
		if !sleep.For(ctx, admin.PollInterval) {
			return fmt.Errorf("the home group did not confirm the change (%v); raftkv group list shows whether it was made", cmp.Or(transient, context.Cause(ctx)))
		}
	}
}

// watch shows the progress until a report is complete, and returns the last report. It prints an obstacle when
// two reports in a row contain it, which hides most elections.
func (c *change) watch(ctx context.Context, complete func(*admin.Report) bool) (last *admin.Report, _ error) {
	defer c.log.SetStatus("")
	p := progress{started: time.Now()}
	idle := 0
	var seen map[string]int // the number of consecutive reports with each obstacle
	for sleep.For(ctx, admin.PollInterval) {
		r, err := c.session.Report(ctx)
		current := map[string]int{}
		note := func(id, text string) {
			if current[id] = seen[id] + 1; current[id] == 2 {
				c.log.Printf("%s", text)
			}
		}
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, admin.ErrNoAnswer):
			note("", "Waiting for a node to answer.")
		case err != nil:
			return nil, err
		case !c.cancels && isCanceled(r):
			return r, errCanceled
		case complete(r):
			return r, nil
		default:
			if last, idle = r, idle+1; !isIdle(r) {
				idle = 0
			} else if idle == maxIdleReports {
				return r, errCanceled
			}
			for _, f := range obstacles(r) {
				note(f.Group+" "+string(f.Code), f.Cause+" "+f.Next)
			}
			c.show(&p, r.SlotsToMove(), len(current) > 0)
		}
		seen = current
	}
	return last, fmt.Errorf("%v; the change continues in the background: raftkv group list shows its progress, and raftkv group cancel cancels it", context.Cause(ctx))
}

// show redraws the progress bar. Without a terminal, it prints a line for each tenth of the slots.
func (c *change) show(p *progress, left int, blocked bool) {
	before := *p
	p.left, p.total = left, max(p.total, left)
	switch {
	case p.total == 0:
	case c.log.Out.Interactive():
		c.log.SetStatus(p.bar(blocked))
	case before.total == 0 || before.scaled(10) != p.scaled(10):
		c.log.Printf("%s", p.bar(blocked))
	}
}

// progress counts the slots of a rebalance. Its methods need a positive total.
type progress struct {
	started     time.Time
	left, total int
}

// scaled returns the completed share, from 0 to n.
func (p *progress) scaled(n int) int { return n * (p.total - p.left) / p.total }

func (p *progress) bar(blocked bool) string {
	text := fmt.Sprintf("[%s%s] %d%%, slots to move: %s", strings.Repeat("#", p.scaled(barWidth)), strings.Repeat("-", barWidth-p.scaled(barWidth)),
		p.scaled(100), humanize.Comma(int64(p.left)))
	switch moved := p.total - p.left; {
	case blocked:
		return text + ", waiting"
	case moved > 0 && p.left > 0:
		remaining := time.Since(p.started) / time.Duration(moved) * time.Duration(p.left)
		return fmt.Sprintf("%s, %s left", text, max(remaining.Round(time.Second), time.Second))
	}
	return text
}
