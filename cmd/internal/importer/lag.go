package importer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
)

// replicaGroup monitors the replicas of all of a source's masters.
type group struct {
	*Live
	source *source
	shards []*shard

	failures int64     // failed commands at the last check
	lastLine time.Time // when the lag was last printed; unused on a terminal
}

// shard is a replica plus a control connection to the same master.
type shard struct {
	*replica
	control *client.Conn // nil while disconnected
	target  position     // end of the master's stream at the last poll
}

const (
	// pollInterval is the time between polls of the masters. logInterval is the time between status
	// lines if the output is not a terminal.
	lookPause, linePause = 200 * time.Millisecond, 10 * time.Second
	// maxCutOverLag is the lag below which a cut-over starts. Writes are blocked for about as long.
	caughtUp = 250 * time.Millisecond
	// controlTimeout limits each request on a control connection.
	controlTime = 10 * time.Second
)

// monitor reports replication progress until ctx is canceled or the cut-over is complete.
func (g *group) watch(ctx context.Context) error {
	defer func() {
		for _, s := range g.shards {
			s.hangUp()
		}
	}()
	for following := false; ctx.Err() == nil; pause(ctx, lookPause) {
		g.tellFailures()
		if g.showLoading() {
			continue
		}
		if g.source.raftID != "" { // RaftKV's INFO offsets count log entries, not stream bytes
			if !following {
				g.tell.say("Following %s. Its INFO replication tells how far behind the cluster is.", g.source.given)
			}
			following = true
			continue
		}
		if !following && !g.CutOver {
			g.tell.say("Following %s. Its clients go on as they are; reads here see their writes. Finish with --cut-over.", g.source.given)
		}
		following = true
		behind, lag, err := g.lag(ctx, linePause)
		switch {
		case errors.Is(err, errResharding):
			return err
		case err != nil && g.CutOver && !passes(err):
			return fmt.Errorf("a cut-over must ask the source how far it is: %w", err)
		case err != nil:
			g.status("It is not known how far behind the cluster is: " + err.Error())
		case g.CutOver && lag < caughtUp:
			return g.cutOver(ctx)
		default:
			g.status(fmt.Sprintf("Behind by %s, %s.", progress.Size(behind), lag.Round(time.Millisecond)))
		}
	}
	return nil
}

// showLoading reports whether any replica has yet to start streaming, and if so shows the progress
// of the initial sync.
func (g *group) showLoading() (loading bool) {
	var keys, bytes, size int64
	sized := true
	for _, s := range g.shards {
		loading = loading || !s.streaming.Load()
		keys, bytes, size = keys+s.keys.Load(), bytes+s.bytes.Load(), size+s.size.Load()
		sized = sized && s.size.Load() > 0
	}
	if part := 0.0; loading && keys > 0 {
		if sized {
			part = float64(bytes) / float64(size)
		}
		g.tell.show(func(l *progress.Line) { l.Show(keys, bytes, part) })
	}
	return loading
}

func (g *group) status(text string) {
	if progress.IsTerminal(g.Out) {
		g.tell.show(func(l *progress.Line) { l.Say(client.Printable(text)) })
	} else if time.Since(g.lastLine) >= linePause {
		g.lastLine = time.Now()
		g.tell.say("%s", text)
	}
}

// reportFirstFailure prints a message the first time a command fails in the cluster.
func (g *group) tellFailures() {
	_, failed, first := g.losses()
	if failed > 0 && g.failures == 0 {
		g.tell.say("A command of the source has failed here: %s", first)
	}
	g.failures = failed
}

// losses returns the numbers of skipped items and failed commands, and one of the errors.
func (g *group) losses() (left, failed int64, failure string) {
	for _, s := range g.shards {
		now := s.standing.Load()
		if left, failed = left+now.left, failed+now.failed; now.failed > 0 {
			failure = now.failure
		}
	}
	return left, failed, failure
}

// measureLag fetches each master's current offset and waits, up to limit, for the cluster to store
// it. It returns how many bytes the cluster was behind and how long it waited; lag >= limit means
// that the wait timed out.
func (g *group) lag(ctx context.Context, limit time.Duration) (behind int64, lag time.Duration, err error) {
	for _, s := range g.shards {
		if err := s.ask(ctx); err != nil {
			s.hangUp()
			return 0, 0, err
		}
		behind += max(0, s.target.offset-s.standing.Load().offset)
	}
	began := time.Now()
	for _, s := range g.shards {
		for !s.reached() && time.Since(began) < limit {
			if pause(ctx, max(time.Millisecond, time.Since(began)/20)); ctx.Err() != nil {
				return 0, 0, context.Cause(ctx)
			}
		}
	}
	return behind, time.Since(began), nil
}

// reachedTarget reports whether the cluster has stored the stream up to s.target. Before Redis 4,
// INFO has no replication ID.
func (s *shard) reached() bool {
	now := s.standing.Load()
	return now.id != "" && (s.target.id == "" || s.target.id == now.id) && now.offset >= s.target.offset
}

// updateTarget sets s.target to the master's current position.
func (s *shard) ask(ctx context.Context) (err error) {
	m := *s.master.Load()
	if s.control != nil && s.control.Address != m.address {
		s.hangUp()
	}
	if s.control == nil {
		// The connection must outlive ctx, to undo an interrupted cut-over.
		if s.control, err = client.Dial(context.WithoutCancel(ctx), m.address); err != nil {
			return err
		}
		s.control.SetPatience(controlTime)
	}
	if err := s.source.stillHas(s.control, m); err != nil {
		return err
	}
	info, err := s.control.Info("default")
	if err != nil {
		return err
	}
	// SHUTDOWN pauses writes until every replica has acknowledged the whole stream.
	s.acks.exact.Store(info["shutdown_in_milliseconds"] != "")
	s.target.id = info["master_replid"]
	s.target.offset, err = strconv.ParseInt(info["master_repl_offset"], 10, 64)
	return err
}

func (s *shard) hangUp() {
	if s.control != nil {
		s.control.Close()
		s.control = nil
	}
}
