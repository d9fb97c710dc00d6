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

// group is the replicas of all masters of a source.
type group struct {
	*Live
	source *source
	shards []*shard

	failures int64     // of commands, that were told
	lastLine time.Time // when the lag was last written, if not on a terminal
}

// shard is a replica, and a second connection to its master for questions.
type shard struct {
	*replica
	control *client.Conn // nil while there is none
	target  position     // where the master's stream ended when it was last asked
}

const (
	// lookPause is the time between two looks at the masters, and linePause between two lines about
	// them where they do not go to a terminal.
	lookPause, linePause = 200 * time.Millisecond, 10 * time.Second
	// caughtUp is the lag below which a cut-over begins. Writes stop for about as long.
	caughtUp = 250 * time.Millisecond
	// controlTime is how long a master may take for an answer.
	controlTime = 10 * time.Second
)

// watch shows how far the replicas are, until ctx ends or it has cut over.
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
		if g.source.raftID != "" { // its INFO counts entries of the log, not bytes of the stream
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

// showLoading says whether a replica is not at its master's commands yet.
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

// tellFailures says once that commands have failed in the cluster.
func (g *group) tellFailures() {
	_, failed, first := g.losses()
	if failed > 0 && g.failures == 0 {
		g.tell.say("A command of the source has failed here: %s", first)
	}
	g.failures = failed
}

// losses returns how much was left out, how many commands have failed, and one of them.
func (g *group) losses() (left, failed int64, failure string) {
	for _, s := range g.shards {
		now := s.standing.Load()
		if left, failed = left+now.left, failed+now.failed; now.failed > 0 {
			failure = now.failure
		}
	}
	return left, failed, failure
}

// lag asks the masters where their streams end, and waits until the cluster has stored all that. It
// returns how many bytes were missing, and how long it has waited: at least limit if they still are.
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

// reached says whether the cluster has all up to the target. Before Redis 4, INFO does not name the
// stream.
func (s *shard) reached() bool {
	now := s.standing.Load()
	return now.id != "" && (s.target.id == "" || s.target.id == now.id) && now.offset >= s.target.offset
}

// ask sets the target.
func (s *shard) ask(ctx context.Context) (err error) {
	m := *s.master.Load()
	if s.control != nil && s.control.Address != m.address {
		s.hangUp()
	}
	if s.control == nil {
		// A cut-over that is given up must still be undone, so this connection outlives ctx.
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
