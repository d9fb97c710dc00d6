//go:build integration

package sharding

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Under load, a cluster goes from the previous release to this build, back, forward again, and is finalized.
func TestUpgradeRollBackAndFinalize(t *testing.T) {
	t.Parallel()
	for _, groups := range tier.Size([]int{2}, []int{1, 2}) {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			t.Parallel()
			previous, current := proc.BuildPrevious(t), proc.Build(t)
			r := startRollout(t, previous, groups)
			r.check(proc.PreviousVersion, current)

			r.restartInTurn(current)
			r.check(proc.PreviousVersion, previous)
			r.crashAll(previous) // so only what this build wrote to disk remains
			r.check(proc.PreviousVersion, previous)
			r.restartInTurn(current)

			last := r.nodes[len(r.nodes)-1]
			awaitTool(t, "HEALTHY", "status", "--node", last.RESP)
			awaitTool(t, "not finalized", "status", "--node", last.RESP)
			awaitTool(t, "Nothing was changed", "upgrade", "--dry-run", "--node", last.RESP)
			r.restartBehind(last, previous)
			awaitReply(t, last, "OK", "RAFT.TRANSFER", "node1")
			awaitTool(t, fmt.Sprintf("node3 (supports up to %d)", proc.PreviousVersion), "upgrade", "--node", r.nodes[0].RESP)
			restartWith(last, current)
			awaitVersion(t, proc.PreviousVersion, r.nodes...)

			awaitTool(t, fmt.Sprint("now at version ", feature.Newest), "upgrade", "--node", last.RESP)
			r.check(feature.Newest, current)
			r.crashAll(current)
			wantRecords(t, r.Client(), r.load.advance(t))
			r.audit()
		})
	}
}

// rollout is a cluster with an archive, under load.
type rollout struct {
	*proc.Sharded
	t       *testing.T
	nodes   []*proc.Node // of all groups
	archive string
	load    *ledger
	stage   int
}

// startRollout starts one or two groups. The last has three nodes, and a group before it has one.
func startRollout(t *testing.T, binary string, groups int) *rollout {
	r := &rollout{t: t, archive: t.TempDir()}
	home := startWith(t, binary, map[int]int{1: 3, 2: 1}[groups], "--backup-to", r.archive)
	r.Sharded, r.nodes = proc.ShardedOf(t, home), home.Nodes
	if groups == 2 {
		g2 := startWith(t, binary, 3, "--backup-to", r.archive, "--group", "g2")
		r.Groups["g2"], r.nodes = g2, slices.Concat(r.nodes, g2.Nodes)
		r.Admin("RAFT.GROUP", "ADD", "g2", g2.Nodes[0].Raft)
		r.WaitBalanced()
	}
	r.load = startLedger(t, r.Home.Addrs())
	return r
}

// restartInTurn replaces the binary node by node. The mixed cluster is audited under leaders of both kinds.
func (r *rollout) restartInTurn(binary string) {
	for i, leader := range []string{"node1", "node3", ""} {
		n := r.nodes[len(r.nodes)-3+i]
		restartWith(n, binary)
		if leader != "" {
			awaitReply(r.t, n, "OK", "RAFT.TRANSFER", leader)
		}
		if i == 1 && len(r.Groups) > 1 {
			restartWith(r.Home.Nodes[0], binary)
		}
		r.load.advance(r.t)
		r.audit()
	}
}

// restartBehind replaces a node's binary after the others have compacted their logs, so it needs a snapshot.
func (r *rollout) restartBehind(n *proc.Node, binary string) {
	n.Term()
	r.load.advance(r.t)
	r.awaitArchived()
	r.snapshot()
	n.Binary = binary
	n.Start().WaitReady(proc.Timeout)
	r.audit()
}

// awaitArchived waits until the running nodes know that their current entries are archived, and so may drop them.
func (r *rollout) awaitArchived() {
	for _, n := range r.nodes {
		if !n.Running() {
			continue
		}
		status, err := n.Status()
		proc.Must(r.t, err)
		proc.Eventually(r.t, proc.Timeout, "the archive of "+n.ID, func() error {
			field := n.Client().InfoMap(ctx, "persistence").Item("Persistence", "archive_last_index")
			if last, _ := strconv.ParseInt(field, 10, 64); last < status.AppliedIndex {
				return fmt.Errorf("it ends at %q, before %d", field, status.AppliedIndex)
			}
			return nil
		})
	}
}

func (r *rollout) snapshot() {
	for _, n := range r.nodes {
		if n.Running() {
			awaitReply(r.t, n, "OK", "RAFT.SNAPSHOT")
		}
	}
}

func (r *rollout) crashAll(binary string) {
	for _, n := range r.nodes {
		n.Kill()
	}
	for _, n := range r.nodes {
		n.Binary = binary
		n.Start()
	}
	for _, g := range r.Groups {
		g.WaitVoters(len(g.Nodes))
	}
}

// check verifies the cluster, and its archive as restored by the given binary. It leaves each node with a new
// snapshot, and with entries after it.
func (r *rollout) check(version int64, restorer string) {
	t := r.t
	t.Helper()
	r.Admin("ACL", "SETUSER", fmt.Sprint("user", r.stage), "on", "nopass", "~*", "+@admin")
	r.Admin("CONFIG", "SET", "hash-max-listpack-entries", 100+r.stage)
	if r.stage++; len(r.Groups) > 1 {
		slot := resp.Slot([]byte(ledgerTags[0]))
		r.Move(slot, slot, []string{"g2", "home"}[r.stage%2])
	}
	for _, g := range r.Groups {
		awaitReply(t, g.Leader(), "archive_restorable:1", "INFO", "persistence")
	}
	acked := r.load.advance(t)
	r.load.advance(t)
	copied := r.restore(restorer, time.Now())
	wantRecords(t, copied.Client(), acked)
	copied.Kill()

	r.snapshot()
	wantRecords(t, r.Client(), r.load.advance(t))
	r.audit()
	awaitVersion(t, version, r.nodes...)
}

// restore starts a node from the archive, once the archive has reached the given time.
func (r *rollout) restore(binary string, until time.Time) *proc.Node {
	n := proc.NewNode(r.t, "restored")
	n.Binary = binary
	proc.Eventually(r.t, proc.Timeout, "a restore", func() error {
		cmd := exec.Command(binary, "restore", r.archive, "--until", until.Format(time.RFC3339Nano), "--node-id", n.ID, "--data-dir", n.Dir)
		cmd.Env = proc.Environ()
		// A time after the archive's end is only a warning, but this cluster is never idle.
		if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "the archive has nothing after") {
			proc.Must(r.t, os.RemoveAll(n.Dir))
			time.Sleep(300 * time.Millisecond)
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
	return n.Start().WaitReady(proc.Timeout)
}

func (r *rollout) audit() {
	r.t.Helper()
	for _, g := range r.Groups {
		g.WantSameState()
	}
}

// ledgerTags has a hash tag in each quarter of the slots.
var ledgerTags = [...]string{"{a}", "{b}", "{c}", "{d}"}

// ledger writes numbered transactions for each tag. It repeats one until it is acknowledged, and never after.
type ledger struct {
	acked [len(ledgerTags)]atomic.Int64
}

func startLedger(t *testing.T, addrs []string) *ledger {
	l, client := new(ledger), redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ReadTimeout: proc.Timeout})
	var wg sync.WaitGroup
	t.Cleanup(func() { wg.Wait(); client.Close() })
	for i, tag := range ledgerTags {
		wg.Go(func() {
			for ; t.Context().Err() == nil; time.Sleep(80 * time.Millisecond) {
				if writeRecord(t.Context(), client, tag, l.acked[i].Load()) == nil {
					l.acked[i].Add(1)
				} else {
					client.ReloadState(ctx)
				}
			}
		})
	}
	return l
}

// writeRecord records n in a sorted set. Some records also change a key of every type, for the audit to compare.
func writeRecord(ctx context.Context, c redis.Cmdable, tag string, n int64) error {
	_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.ZAdd(ctx, tag+"records", redis.Z{Score: float64(n), Member: n})
		if n%5 == 0 {
			writeAllTypes(p, tag, n/5)
		}
		return nil
	})
	return err
}

func writeAllTypes(p redis.Pipeliner, tag string, n int64) {
	p.ZAdd(ctx, tag+"zset", redis.Z{Score: float64(n), Member: n % 200})
	p.HSet(ctx, tag+"hash", n%200, n)
	p.Copy(ctx, tag+"hash", tag+"copy", 0, true)
	p.SAdd(ctx, tag+"set", fmt.Sprint("m", n%150))
	p.SInterStore(ctx, tag+"common", tag+"set", tag+"set")
	p.RPush(ctx, tag+"list", n)
	p.LRem(ctx, tag+"list", 1, n-200)
	p.SetBit(ctx, tag+"bits", n, 1)
	p.BitOpNot(ctx, tag+"inverse", tag+"bits")
	p.XAdd(ctx, &redis.XAddArgs{Stream: tag + "stream", MaxLen: 200, Values: []any{"n", n}})
	p.Eval(ctx, "return redis.call('SET', KEYS[1], math.random(1000), 'PX', 500)", []string{fmt.Sprint(tag, n)})
}

// advance waits for more transactions, and returns how many were acknowledged for each tag.
func (l *ledger) advance(t *testing.T) (acked []int64) {
	t.Helper()
	for i := range ledgerTags {
		acked = append(acked, l.acked[i].Load()+5)
	}
	for i, tag := range ledgerTags {
		want := acked[i]
		proc.Eventually(t, proc.Timeout, "writes to "+tag, func() error {
			if got := l.acked[i].Load(); got < want {
				return fmt.Errorf("%d of %d", got, want)
			}
			return nil
		})
	}
	return acked
}

func wantRecords(t *testing.T, c redis.Cmdable, acked []int64) {
	t.Helper()
	for i, tag := range ledgerTags {
		var got int64
		proc.Eventually(t, proc.Timeout, "a read of "+tag, func() (err error) {
			got, err = c.ZCount(ctx, tag+"records", "0", strconv.FormatInt(acked[i]-1, 10)).Result()
			return err
		})
		if got != acked[i] {
			t.Fatalf("%s has %d of %d acknowledged records", tag, got, acked[i])
		}
	}
}
