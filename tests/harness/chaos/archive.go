//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// restoreTimeout bounds a replay of all archives.
	restoreTimeout = 10 * time.Minute
	// clockError is how far the time in a log entry may be from the clients' clock.
	clockError = 25 * time.Millisecond
	// maxMoments is how many moments in a row may fall into gaps, which faults can cause.
	maxMoments = 3
)

// awaitArchive waits until a group's archive can be restored up to its present state.
func (r *run) awaitArchive(g *fleet.Fleet) error {
	ctx, cancel := context.WithTimeout(context.Background(), r.settle)
	defer cancel()
	start := time.Now()
	return proc.Poll(r.settle, func() error {
		waited := time.Since(start)
		reply, err := g.Nodes[0].Do(ctx, "INFO", "persistence")
		info, lag := fmt.Sprint(reply), int64(0)
		if _, rest, _ := strings.Cut(info, "archive_lag_ms:"); err == nil {
			_, err = fmt.Sscan(rest, &lag)
		}
		if err != nil || !strings.Contains(info, "archive_restorable:1") || lag > waited.Milliseconds() {
			return fmt.Errorf("the archive of group %s is behind: %s, %v", g.Group, info, err)
		}
		return nil
	})
}

// checkRestore restores a random moment of the run, and returns a line for the summary. It stops the cluster.
func (l *lifecycle) checkRestore() string {
	err := l.eachGroup(l.awaitArchive)
	l.fleet.Close()
	for gaps := 0; err == nil; gaps++ {
		at := l.from.Add(time.Duration(l.rnd.Int64N(int64(l.to.Sub(l.from)))))
		var reads int
		if reads, err = l.restoreAt(at, l.queue.Check); err == nil {
			return fmt.Sprintf("restore: the queue and %d values were checked as of %.3f s; %d other moments were in gaps\n", reads, at.Sub(l.began).Seconds(), gaps)
		}
		if l.logf("restoring %s: %v", at, err); gaps+1 < maxMoments && strings.Contains(err.Error(), "has a gap") {
			err = nil
		}
	}
	l.violate("the final restore: %v", err)
	return ""
}

// restoreAt starts a node from the archive, and records its contents in the history. The checks get the moment's
// bounds in history time.
func (r *run) restoreAt(at time.Time, checks ...func(ask workload.Asker, from, to int64) error) (reads int, err error) {
	n, err := r.fleet.Nodes[0].Restored(r.file(archiveDir), restoreTimeout, append(r.restoreFlags(), "--until", at.Format(time.RFC3339Nano))...)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.settle)
	defer cancel()
	ask := func(args ...any) (any, error) { return n.Do(ctx, args...) }
	from, to := r.rec.History.At(at.Add(-clockError)), r.rec.History.At(at.Add(clockError))
	if _, err = ask("CONFIG", "SET", "cross-slot", "allow"); err == nil { // for the reader's MGET
		reads, err = workload.NewBackupReader(r.rec).Read(workload.Backup{Node: r.fleet.Nodes[0].Name, Call: from, Return: to, Archived: true}, ask)
	}
	for _, check := range checks {
		err = errors.Join(err, check(ask, from, to))
	}
	return reads, errors.Join(err, n.Stop(), n.Wipe())
}
