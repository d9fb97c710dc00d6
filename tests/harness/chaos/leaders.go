//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// stableTime is how long a term must last to show that elections have ended.
	stableTime = 10 * time.Second
	// termPollInterval is how often the nodes are asked for their terms.
	termPollInterval = 500 * time.Millisecond
)

// awaitStableTerm waits until the highest term among nodes has lasted for stableTime. It returns an error if a new term
// begins later than limit after the call.
func awaitStableTerm(ctx context.Context, nodes []*fleet.Node, limit time.Duration) error {
	var term int64
	var terms []string
	began := time.Now()
	for changed := began; time.Since(changed) < stableTime && wait(ctx, termPollInterval); {
		for _, n := range nodes {
			if s, err := n.Status(); err == nil && s.Term > term { // the probes report a node that does not answer
				term, changed = s.Term, time.Now()
				terms = append(terms, fmt.Sprintf("%d at %.1fs", term, changed.Sub(began).Seconds()))
			}
		}
		if changed.Sub(began) > limit {
			return fmt.Errorf("elections do not end: the terms were %q", terms)
		}
	}
	return nil
}

// transfer repeats RAFT.TRANSFER to a healthy voter until it succeeds, for up to limit.
func transfer(ctx context.Context, group *fleet.Fleet, target *fleet.Node, limit time.Duration) error {
	var replies []string
	err := proc.Poll(limit, func() error {
		leader, _ := group.Leader()
		if leader == target || ctx.Err() != nil {
			return nil
		}
		if leader == nil {
			return errors.New("no leader")
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		_, err := leader.Do(ctx, "RAFT.TRANSFER", target.ID())
		if err != nil {
			if !slices.Contains(replies, err.Error()) {
				replies = append(replies, err.Error())
			}
			wait(ctx, time.Second)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("RAFT.TRANSFER to the healthy %s failed for %s; the replies were %q", target.Name, limit, replies)
	}
	return nil
}
