package importer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
)

// replicaGroup monitors the replicas of all of a source's masters.
type replicaGroup struct {
	*Live
	source    *source
	followers []*follower

	passed    time.Time      // when the comparison had listed all keys; zero until then
	failures  int64          // failed commands at the last check
	statusLog rate.Sometimes // limits status lines if the output is not a terminal
}

// follower is a replica plus a control connection to the same master.
type follower struct {
	*replica
	control *client.Conn // nil while disconnected
	target  position     // end of the master's stream at the last poll
}

const (
	// pollInterval is the time between polls of the masters. logInterval is the time between status
	// lines if the output is not a terminal.
	pollInterval, logInterval = 200 * time.Millisecond, 10 * time.Second
	// maxCutOverLag is the lag below which a cut-over starts. The cut-over blocks writes for about
	// this long.
	maxCutOverLag = 250 * time.Millisecond
	// controlTimeout limits each request on a control connection.
	controlTimeout = 10 * time.Second
)

// monitor reports replication progress until ctx is canceled or the cut-over is complete.
func (g *replicaGroup) monitor(ctx context.Context) error {
	defer func() {
		for _, s := range g.followers {
			s.disconnect()
		}
	}()
	for following := false; ctx.Err() == nil; sleep.For(ctx, pollInterval) {
		g.reportFirstFailure()
		if g.showLoading() {
			continue
		}
		if g.source.raftID != "" { // RaftKV's INFO offsets count log entries, not stream bytes
			if !following {
				g.out.printf("Following %s. Run INFO replication on it to see the lag. A RaftKV source is not compared with its copy.", g.source.seed)
			}
			following = true
			continue
		}
		if !following && !g.CutOver {
			g.out.printf("Following %s. Its clients are unaffected, and their writes can be read from the cluster. Finish with --cut-over.", g.source.seed)
		}
		following = true
		behind, lag, err := g.measureLag(ctx, logInterval)
		backlog, settled := g.watchComparison()
		switch {
		case errors.Is(err, errResharding):
			return err
		case err != nil && g.CutOver && !isTransient(err):
			return fmt.Errorf("cannot cut over without the source's replication offset: %w", err)
		case err != nil:
			g.status("Cannot determine the replication lag: " + err.Error())
		case g.CutOver && lag < maxCutOverLag && settled:
			return g.cutOver(ctx)
		default:
			g.status(fmt.Sprintf("Behind by %s, %s. %s", progress.Size(behind), lag.Round(time.Millisecond), backlog))
		}
	}
	return nil
}

// showLoading reports whether any replica has yet to start streaming, and if so shows the progress
// of the initial sync.
func (g *replicaGroup) showLoading() (loading bool) {
	var keys, bytes, size int64
	sized := true
	for _, s := range g.followers {
		loading = loading || !s.streaming.Load()
		keys, bytes, size = keys+s.keys.Load(), bytes+s.bytes.Load(), size+s.size.Load()
		sized = sized && s.size.Load() > 0
	}
	if part := 0.0; loading && keys > 0 {
		if sized {
			part = float64(bytes) / float64(size)
		}
		g.out.progress(func(l *progress.Line) { l.Show(keys, bytes, part) })
	}
	return loading
}

func (g *replicaGroup) status(text string) {
	if progress.IsTerminal(g.Out) {
		g.out.progress(func(l *progress.Line) { l.Set(client.Printable(text)) })
	} else {
		g.statusLog.Do(func() { g.out.printf("%s", text) })
	}
}

// reportFirstFailure prints a message the first time a command fails in the cluster.
func (g *replicaGroup) reportFirstFailure() {
	_, failed, first := g.losses()
	if failed > 0 && g.failures == 0 {
		g.out.printf("A replicated command failed in the cluster: %s", first)
	}
	g.failures = failed
}

// losses returns the numbers of skipped items and failed commands, and one of the errors.
func (g *replicaGroup) losses() (skipped, failed int64, failure string) {
	for _, s := range g.followers {
		now := s.status.Load()
		if skipped, failed = skipped+now.skipped, failed+now.failed; now.failed > 0 {
			failure = now.failure
		}
	}
	return skipped, failed, failure
}

// measureLag fetches each master's current offset and waits, up to limit, for the cluster to store
// it. It returns how many bytes the cluster was behind and how long it waited; lag >= limit means
// that the wait timed out.
func (g *replicaGroup) measureLag(ctx context.Context, limit time.Duration) (behind int64, lag time.Duration, err error) {
	for _, s := range g.followers {
		if err := s.updateTarget(ctx); err != nil {
			s.disconnect()
			return 0, 0, err
		}
		behind += max(0, s.target.offset-s.status.Load().offset)
	}
	start := time.Now()
	for _, s := range g.followers {
		for !s.reachedTarget() && time.Since(start) < limit {
			if sleep.For(ctx, max(time.Millisecond, time.Since(start)/20)); ctx.Err() != nil {
				return 0, 0, context.Cause(ctx)
			}
		}
	}
	return behind, time.Since(start), nil
}

// reachedTarget reports whether the cluster has stored the stream up to s.target. Before Redis 4,
// INFO has no replication ID.
func (s *follower) reachedTarget() bool {
	now := s.status.Load()
	return now.id != "" && (s.target.id == "" || s.target.id == now.id) && now.offset >= s.target.offset
}

// updateTarget sets s.target to the master's current position.
func (s *follower) updateTarget(ctx context.Context) (err error) {
	m := *s.master.Load()
	if s.control != nil && s.control.Address != m.address {
		s.disconnect()
	}
	if s.control == nil {
		// The connection must outlive ctx, to undo an interrupted cut-over.
		if s.control, err = client.Dial(context.WithoutCancel(ctx), m.address); err != nil {
			return err
		}
		s.control.SetTimeout(controlTimeout)
	}
	if err := s.source.checkSlotsUnchanged(s.control, m); err != nil {
		return err
	}
	info, err := s.control.Info("default")
	if err != nil {
		return err
	}
	// SHUTDOWN pauses writes until every replica has acknowledged the whole stream.
	s.acks.exact.Store(info["shutdown_in_milliseconds"] != "")
	if s.target.id = info["master_replid"]; s.target.id != "" && s.target.id == s.status.Load().id {
		s.sourceKeys.Store(keysIn(info))
	}
	s.target.offset, err = strconv.ParseInt(info["master_repl_offset"], 10, 64)
	return err
}

func (s *follower) disconnect() {
	if s.control != nil {
		s.control.Close()
		s.control = nil
	}
}
