//go:build nightly

package memory

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// shapesEnv selects from tieredShapes, with commas.
	shapesEnv = "RAFTKV_TEST_TIERING_SHAPES"
	// percentEnv scales the data of each shape.
	percentEnv = "RAFTKV_TEST_TIERING_PERCENT"
)

// tieredShapes holds the kinds of data, and their full sizes as multiples of the memory limit.
var tieredShapes = map[string]struct {
	times int64
	new   func(bytes int64) dataSet
}{
	"4k":     {10, func(bytes int64) dataSet { return newStringSet(bytes, 4<<10) }},
	"1k":     {5, func(bytes int64) dataSet { return newStringSet(bytes, 1<<10) }},
	"list":   {5, func(bytes int64) dataSet { return newQueue(bytes, false) }},
	"stream": {5, func(bytes int64) dataSet { return newQueue(bytes, true) }},
}

// Three nodes hold many times their hard memory limit through every kind of maintenance. No node is killed, and every
// value is read back after each step.
func TestManyTimesTheMemory(t *testing.T) {
	limit, percent := int64(proc.EnvInt(t, limitEnv, 512))*mib, int64(proc.EnvInt(t, percentEnv, 12))
	for name := range strings.SplitSeq(cmp.Or(os.Getenv(shapesEnv), "4k,1k,list,stream"), ",") {
		shape, known := tieredShapes[name]
		if !known {
			t.Fatalf("%s has %q, but the shapes are 4k, 1k, list and stream", shapesEnv, name)
		}
		t.Run(name, func(t *testing.T) {
			r := &tieredRun{run: &run{t: t, limit: limit, data: limit * shape.times * percent / 100, flags: []string{"--data-tiering", "yes"}}}
			r.set, r.file = shape.new(r.data), filepath.Join(t.TempDir(), "backup.rdb")
			r.Cluster = proc.StartClusterOf(t, r.newNode("node1"), r.newNode("node2"), r.newNode("node3"))
			t.Logf("%d MiB of values, a limit of %d MiB; the peak is each node's resident size, as a share of the limit", r.data/mib, limit/mib)
			r.step("load", func() *proc.Node { return r.write(r.set.load) })
			r.step("overwrites", func() *proc.Node { return r.write(r.set.change) })
			r.step("restart", r.restartAll)
			r.step("rebuild", r.rebuild)
			r.step("failover", r.failover)
			r.step("backup", r.backUp)
			r.step("slot move", r.move)
			r.step("restore", r.restore)
		})
	}
}

// A tieredRun is a cluster with a dataSet.
type tieredRun struct {
	*run
	set   dataSet
	file  string     // the backup
	other *proc.Node // the only node of a second group, or nil
}

// step runs fn, reads all values from the node that fn returns, if any, and logs the figures.
func (r *tieredRun) step(name string, fn func() *proc.Node) {
	r.t.Helper()
	start := time.Now()
	n := fn()
	line := fmt.Sprintf("%-10s %6.1f s", name, time.Since(start).Seconds())
	if n != nil {
		start = time.Now()
		client := r.client(n)
		proc.Must(r.t, errors.Join(r.set.check(r.t.Context(), client), client.Close()))
		line += fmt.Sprintf("  check at %s %5.1f s", n.ID, time.Since(start).Seconds())
	}
	nodes := r.Nodes
	if r.other != nil {
		nodes = append(nodes[:len(nodes):len(nodes)], r.other)
	}
	var peaks, cold, disk string
	for _, n := range nodes {
		peaks += fmt.Sprintf(" %.0f%%", 100*float64(takePeak(r.t, n))/float64(r.limit))
		cold += fmt.Sprint(" ", memoryField(r.t, n, "cold_data")/mib)
		disk += fmt.Sprint(" ", diskUse(n.Dir)/mib)
	}
	r.t.Logf("%s  peak%s  cold%s MiB  disk%s MiB  %d batches rejected with OOM", line, peaks, cold, disk, r.set.takeRejected())
}

// client returns a client that reads from n itself, or from both groups.
func (r *tieredRun) client(n *proc.Node) redis.UniversalClient {
	if r.other != nil {
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: r.Addrs(), ReadTimeout: longTimeout})
	}
	options := *n.ReadOnly().Options()
	return redis.NewClient(&redis.Options{Addr: n.RESP, MaxRetries: -1, ReadTimeout: longTimeout, OnConnect: options.OnConnect})
}

// diskUse returns the space that a directory takes. A file with several links counts once.
func diskUse(dir string) (bytes int64) {
	seen := map[uint64]bool{}
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error { // the node may remove files meanwhile
		if err == nil {
			if stat := info.Sys().(*syscall.Stat_t); !seen[stat.Ino] {
				seen[stat.Ino], bytes = true, bytes+512*stat.Blocks
			}
		}
		return nil
	})
	return bytes
}

func (r *tieredRun) write(fn writeFunc) *proc.Node {
	leader := r.Leader()
	client := r.client(leader)
	proc.Must(r.t, errors.Join(fn(r.t.Context(), client), client.Close()))
	r.awaitFollowers()
	return leader
}

// kill checks that a node has survived so far, and kills it.
func (r *tieredRun) kill(n *proc.Node) {
	takePeak(r.t, n)
	n.Kill()
}

func (r *tieredRun) restartAll() *proc.Node {
	for _, n := range r.Nodes {
		r.kill(n)
	}
	for _, n := range r.Nodes {
		n.Start()
	}
	r.awaitFollowers()
	return r.Follower()
}

func (r *tieredRun) rebuild() *proc.Node {
	r.leader = r.Leader()
	r.replace()
	return r.Node("node4")
}

// failover kills the leader, and restarts it once another has been elected.
func (r *tieredRun) failover() *proc.Node {
	old := r.Leader()
	r.kill(old)
	leader := r.Leader()
	old.Start()
	r.awaitFollowers()
	return leader
}

// backUp returns nil, because the restore checks the file.
func (r *tieredRun) backUp() *proc.Node {
	r.command(proc.Build(r.t), "backup", r.file, "--node", r.Follower().RESP)
	return nil
}

func (r *tieredRun) command(binary string, args ...string) {
	cmd := exec.CommandContext(r.t.Context(), binary, args...)
	cmd.Env = proc.Environ()
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%s: %v: %s", args[0], err, out)
	}
}

// move adds a group of one node, which gets half of the slots, and among them that of the queue.
func (r *tieredRun) move() *proc.Node {
	groups := proc.ShardedOf(r.t, r.Cluster)
	groups.Admin("CONFIG", "SET", "move-rate", "1gb")
	r.other = r.newNode("other1")
	r.other.Flags = append(r.other.Flags, "--group", "g2")
	proc.StartClusterOf(r.t, r.other)
	groups.Admin("RAFT.GROUP", "ADD", "g2", r.other.Raft)
	slot := r.Leader().MustDo("CLUSTER", "KEYSLOT", queueKey)
	groups.Admin("RAFT.GROUP", "MOVE", slot, slot, "g2")
	r.await("balanced slots", func() error {
		time.Sleep(100 * time.Millisecond) // polling takes CPU time from the move
		if err := r.other.Exited(); err != nil {
			r.t.Fatal(err)
		}
		list, err := r.Leader().Groups()
		return errors.Join(err, proc.Balanced(list))
	})
	if moved := memoryField(r.t, r.other, "used_memory_dataset"); moved < r.data/3 {
		r.t.Fatalf("only %d MiB have moved", moved/mib)
	}
	return r.Leader()
}

// restore deletes the cluster, and starts a new one from the backup. The command has the node's memory limit too.
func (r *tieredRun) restore() *proc.Node {
	for _, n := range append(r.Nodes, r.other) {
		r.kill(n)
		proc.Must(r.t, os.RemoveAll(n.Dir))
	}
	n := r.newNode("restored")
	r.command(cmp.Or(n.Binary, proc.Build(r.t)), "restore", r.file, "--node-id", n.ID, "--data-dir", n.Dir)
	r.Cluster, r.other = proc.ClusterOf(r.t, n.Start()), nil
	r.awaitFollowers()
	return n
}
