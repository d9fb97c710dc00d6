//go:build integration

package memory

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// longTimeout bounds a single command.
const longTimeout = 15 * time.Minute

// backgroundRate is the number of overwrites per second during maintenance.
const backgroundRate = 4000

// A run is a cluster of three with as much data as the manual recommends for their memory limit.
type run struct {
	*proc.Cluster
	t           *testing.T
	data, limit int64
	flags       []string // if set, they replace --maxmemory
	leader      *proc.Node
	term        int64
	load        *load
}

// With data at 70% of a hard memory limit, no node is killed and leadership does not change. At the
// default size, a node's fixed overhead makes the share smaller.
func TestSeventyPercent(t *testing.T) {
	t.Parallel()
	r := &run{t: t, data: int64(proc.EnvInt(t, sizeEnv, tier.Size(32, 64))) * mib}
	r.limit = recommendedLimit(r.data)
	r.start()

	r.phase("fill", r.fill)
	r.phase("overwrites", r.overwrite)
	defer r.load.background(t, backgroundRate)()
	r.phase("snapshots", r.snapshots)
	r.phase("backup", r.backup)
	r.phase("restart", r.restart)
	r.phase("replacement", r.replace)
	for _, n := range r.Nodes {
		if keys := n.MustDo("DBSIZE"); keys != int64(r.load.keys+1) {
			t.Errorf("%s has %v keys, want %d", n.ID, keys, r.load.keys+1)
		}
	}
}

// recommendedLimit returns the memory limit that the manual recommends for a maxmemory.
func recommendedLimit(data int64) int64 { return max(data*10/7, data*5/4+128*mib) / mib * mib }

func (r *run) start() {
	t := r.t
	r.Cluster = proc.StartClusterOf(t, r.newNode("node1"), r.newNode("node2"), r.newNode("node3"))
	r.leader = r.Leader()
	r.term, r.load = r.status(r.leader).Term, newLoad(t, r.leader)
	t.Logf("maxmemory %d MiB, limit %d MiB; the peak is each node's resident size, as a share of the limit", r.data/mib, r.limit/mib)
}

func (r *run) newNode(id string) *proc.Node {
	if r.flags != nil {
		return limitedNode(r.t, id, r.limit, slices.Clone(r.flags)...)
	}
	n := limitedNode(r.t, id, r.limit, "--maxmemory", fmt.Sprint(r.data))
	if os.Getenv(sizeEnv) != "" { // a run on a quiet machine
		n.Flags = append(n.Flags, proc.ShortTimeouts...)
	}
	return n
}

func (r *run) status(n *proc.Node) *proc.Status {
	r.t.Helper()
	s, err := n.Status()
	proc.Must(r.t, err)
	return s
}

// phase runs fn, checks that all nodes live and that the term is unchanged, and logs the figures.
func (r *run) phase(name string, fn func()) {
	r.t.Helper()
	start := time.Now()
	fn()
	took, peaks := time.Since(start), ""
	for _, n := range r.Nodes {
		peaks += fmt.Sprintf(" %.1f%%", 100*float64(takePeak(r.t, n))/float64(r.limit))
	}
	r.t.Logf("%-11s %6.1f s  data %.1f%%  in use %.1f%%  holes %.1f%%  peak%s  %d writes, %d rejected, slowest pipeline %v", name, took.Seconds(),
		r.share("used_memory_dataset"), r.share("memory_limit_used"), r.share("memory_held_fragmentation"), peaks,
		r.load.written.Swap(0), r.load.rejected.Swap(0), time.Duration(r.load.longest.Swap(0)).Round(time.Millisecond))
	if s := r.status(r.leader); s.Role != "leader" || s.Term != r.term {
		r.t.Fatalf("after the %s, %s is %s in term %d, want leader in term %d", name, r.leader.ID, s.Role, s.Term, r.term)
	}
}

// share returns a field of the leader's INFO memory, in percent of the limit.
func (r *run) share(field string) float64 {
	return 100 * float64(memoryField(r.t, r.leader, field)) / float64(r.limit)
}

// fill stops just below maxmemory, so that overwrites with larger values fit.
func (r *run) fill() {
	const margin = 6 * mib
	for memoryField(r.t, r.leader, "used_memory_dataset") < r.data-margin {
		r.await("room for more keys", func() error {
			err := r.load.addKeys(r.t.Context())
			if !isOOM(err) { // a snapshot may be using the memory
				proc.Must(r.t, err)
			}
			return err
		})
	}
	r.awaitFollowers()
}

// overwrite writes at full speed, as many times as there are keys but at most half a million.
func (r *run) overwrite() {
	r.await("the overwrites", func() error {
		for r.load.written.Load() < int64(min(r.load.keys, 500_000)) {
			rejected := r.load.rejected.Load()
			proc.Must(r.t, r.load.overwrite(r.t.Context()))
			if r.load.rejected.Load() > rejected {
				return errors.New("writes are rejected with OOM")
			}
		}
		return nil
	})
	r.awaitFollowers()
}

// snapshots makes all nodes write a snapshot at once.
func (r *run) snapshots() {
	results := r.startSnapshots()
	for range r.Nodes {
		proc.Must(r.t, <-results)
	}
}

func (r *run) startSnapshots() <-chan error {
	errs := make(chan error, len(r.Nodes))
	for _, n := range r.Nodes {
		go func() {
			client := redis.NewClient(&redis.Options{Addr: n.RESP, MaxRetries: -1, ReadTimeout: longTimeout})
			defer client.Close()
			errs <- client.Do(r.t.Context(), "RAFT.SNAPSHOT").Err()
		}()
	}
	return errs
}

func (r *run) backup() {
	file := filepath.Join(r.t.TempDir(), "backup.rdb")
	cmd := exec.CommandContext(r.t.Context(), proc.Build(r.t), "backup", file, "--node", r.leader.RESP)
	cmd.Env = proc.Environ()
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("backup: %v: %s", err, out)
	}
	proc.Must(r.t, os.Remove(file))
}

func (r *run) restart() {
	n := r.Follower()
	takePeak(r.t, n)
	n.Kill()
	n.Start()
	r.awaitFollowers()
}

// replace kills a follower and adds a new node, which receives a snapshot.
func (r *run) replace() {
	old := r.Follower()
	takePeak(r.t, old)
	old.Kill()
	proc.Must(r.t, os.RemoveAll(old.Dir))
	r.leader.MustDo("RAFT.LEAVE", old.ID)
	n := r.newNode("node4")
	r.Nodes[slices.Index(r.Nodes, old)] = n.Start("--join", r.leader.Raft)
	r.await("three voters", func() error {
		if voters := r.status(r.leader).Voters(); voters != len(r.Nodes) {
			return fmt.Errorf("%d voters", voters)
		}
		return nil
	})
	r.awaitFollowers()
}

// awaitFollowers waits until every node serves linearizable reads, and so has caught up.
func (r *run) awaitFollowers() {
	for _, n := range r.Nodes {
		r.await(n.ID+" is ready", n.Ready)
	}
}

// timeout bounds a step whose duration grows with the data.
func (r *run) timeout() time.Duration {
	return 2*proc.Timeout + time.Duration(r.data/mib)*time.Second/8
}

// await is like proc.Eventually, but fails as soon as a node exits.
func (r *run) await(what string, check func() error) {
	r.t.Helper()
	proc.Eventually(r.t, r.timeout(), what, func() error {
		for _, n := range r.Nodes {
			if !n.Running() {
				r.t.Fatalf("%s has exited: %v", n.ID, n.Wait(proc.Timeout))
			}
		}
		return check()
	})
}
