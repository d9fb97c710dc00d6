//go:build linux

package chaos

import (
	"context"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// These clients of Liveness take the nodes to places that ordinary requests do not reach.

const (
	// slowScriptTime is well above the second after which a node reports an entry.
	slowScriptTime = 1600 * time.Millisecond
	// snapshotInterval leaves time for two snapshots in each step.
	snapshotInterval = 4 * time.Second
)

// slowScript loops only once for each ID, so a client may repeat it.
const slowScript = `
if redis.call('SET', KEYS[1], ARGV[1], 'GET') ~= ARGV[1] then
	for i = 1, tonumber(ARGV[2]) do end
end
return 1`

// runSlowScript runs a write script with the given number of loop turns, and returns how long that took.
func (r *run) runSlowScript(place workload.Place, tag string, turns int64, limit time.Duration) (time.Duration, error) {
	s := workload.NewSession(r.rec, place, workload.Forwarded)
	defer s.Close()
	began := time.Now()
	err := proc.Poll(limit, func() error {
		_, err := s.Ask("EVAL", slowScript, 1, "probe:"+tag+"script", began.UnixNano(), turns)
		return err
	})
	return time.Since(began), err
}

// calibrateSlowScript finds the number of turns that take slowScriptTime on this machine.
func (r *run) calibrateSlowScript() error {
	if err := r.groups[0].Admin("CONFIG", "SET", "script-max-steps", int64(100e9)); err != nil {
		return err
	}
	for turns := int64(1e6); ; turns *= 2 {
		took, err := r.runSlowScript(r.places[0], r.envs[0].Tag, turns, r.settle)
		if err != nil {
			return fmt.Errorf("a slow script without faults: %w", err)
		}
		// The fastest run counts, because other load only adds time.
		if r.scriptTurns = max(r.scriptTurns, turns*int64(slowScriptTime)/int64(took)); 4*turns >= r.scriptTurns && took > slowScriptTime/4 {
			r.logf("the slow script has %d turns", r.scriptTurns)
			return nil
		}
	}
}

// startSnapshots makes every node take snapshots until stop is called.
func (r *run) startSnapshots() (stop func()) {
	var tasks []func(context.Context)
	for _, n := range r.fleet.Nodes {
		tasks = append(tasks, func(ctx context.Context) {
			for wait(ctx, snapshotInterval) {
				ctx, cancel := context.WithTimeout(ctx, snapshotInterval)
				_, _ = n.Do(ctx, "RAFT.SNAPSHOT") // a fault may have hit the node
				cancel()
			}
		})
	}
	return background(tasks...)
}
