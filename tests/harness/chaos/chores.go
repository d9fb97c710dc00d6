//go:build linux

package chaos

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// This file has the background clients of Liveness. They make the nodes do what ordinary requests do not: run slow
// scripts, take snapshots and write to cold values.

const (
	// slowScriptTime is well above one second, after which a node reports an entry as slow.
	slowScriptTime = 1600 * time.Millisecond
	// snapshotInterval leaves time for two snapshots in each step.
	snapshotInterval = 4 * time.Second
	// The client next to each node appends to coldKeys values in turn, which leaves each value time to go cold again.
	coldKeys, coldValueSize, coldWriteInterval = 64, 2000, 500 * time.Millisecond
)

// slowScript runs its loop only once for each ID in ARGV[1], so a client's retry does not stall the nodes again.
const slowScript = `
if redis.call('SET', KEYS[1], ARGV[1], 'GET') ~= ARGV[1] then
	for i = 1, tonumber(ARGV[2]) do end
end
return 1`

// enableSlowScript raises the step limit for the slow script, and calibrates its number of iterations on this machine.
func (r *run) enableSlowScript() error {
	if err := r.groups[0].Admin("CONFIG", "SET", "script-max-steps", int64(100e9)); err != nil {
		return err
	}
	r.scriptTurns.Store(1e6)
	return r.runSlowScript(r.places[0], r.envs[0].Tag, r.settle)
}

// runSlowScript runs a write script that takes about slowScriptTime. If the script finishes much sooner, as when the
// machine has become less busy, runSlowScript runs it again with more iterations.
func (r *run) runSlowScript(place workload.Place, tag string, limit time.Duration) error {
	s := workload.NewSession(r.rec, place, workload.Forwarded)
	defer s.Close()
	for turns := r.scriptTurns.Load(); ; r.scriptTurns.Store(turns) {
		began := time.Now()
		err := proc.Poll(limit, func() error {
			_, err := s.Ask("EVAL", slowScript, 1, "probe:"+tag+"script", began.UnixNano(), turns)
			return err
		})
		took := time.Since(began)
		r.logf("a script of %d turns took %s; the error was %v", turns, took.Round(time.Millisecond), err)
		if err != nil || took > slowScriptTime*3/4 {
			return err
		}
		turns = int64(float64(turns) * float64(slowScriptTime) / float64(took))
	}
}

// startChores makes every node take snapshots, and a client next to it write to cold keys, until stop is called.
func (r *run) startChores() (stop func()) {
	var tasks []func(context.Context)
	for _, e := range r.envs {
		for _, n := range e.Fleet.Nodes {
			tasks = append(tasks, func(ctx context.Context) { takeSnapshots(ctx, n) }, func(ctx context.Context) { r.writeColdKeys(ctx, n, e.Tag) })
		}
	}
	return background(tasks...)
}

func takeSnapshots(ctx context.Context, n *fleet.Node) {
	for wait(ctx, snapshotInterval) {
		ctx, cancel := context.WithTimeout(ctx, snapshotInterval)
		_, _ = n.Do(ctx, "RAFT.SNAPSHOT") // a fault may have hit the node
		cancel()
	}
}

// writeColdKeys appends to n's cold keys in turn until ctx is done. Its first round creates the keys. It never reads,
// because a stalled read would keep it from writing.
func (r *run) writeColdKeys(ctx context.Context, n *fleet.Node, tag string) {
	s := workload.NewSession(r.rec, r.places[n.Index], workload.Forwarded)
	defer s.Close()
	for i := 0; ctx.Err() == nil; i++ {
		suffix := "x"
		if i < coldKeys {
			suffix = strings.Repeat("x", coldValueSize)
		} else {
			wait(ctx, coldWriteInterval)
		}
		_, _ = s.AskNoting("APPEND", fmt.Sprint("probe:", tag, n.Name, ":cold", i%coldKeys), suffix) // the probes report an outage
	}
}
