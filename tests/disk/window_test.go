//go:build nightly

package disk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Power fails at the worst moment: the leader's write is in flight, one follower has the entry, and
// the other is down. The two nodes without the entry restart first.
func TestPowerLossWhileTheLeaderWrites(t *testing.T) {
	requireLoopDevices(t)
	w := newWindow(t, proc.Build(t))
	for range proc.EnvInt(t, powerEnv, 1) {
		for _, what := range w.losePower() {
			t.Error(what)
		}
	}
}

// The test must detect an injected bug in which the leader applies an entry before its own write is
// durable.
func TestPowerLossFindsEarlyApply(t *testing.T) {
	requireLoopDevices(t)
	w := newWindow(t, proc.BuildFaults(t), "RAFTKV_FAULT=apply-before-disk")
	for range 5 {
		if gone := w.losePower(); len(gone) > 0 {
			t.Log(gone[0])
			return
		}
	}
	t.Error("a write that was applied early survived five times: nothing would be found")
}

// A write updates the file's mtime and so can block on a stalled journal. The rest of the node must
// keep running, even with GOMAXPROCS=1.
func TestNodeAnswersWhileTheJournalHangs(t *testing.T) {
	requireLoopDevices(t)
	w := newWindow(t, proc.Build(t), "GOMAXPROCS=1")
	for range 5 { // something else may block before the journal does
		w.pingWithStalledJournal(w.cluster.Nodes[0])
	}
}

// pingWithStalledJournal stalls the journal on timestamp updates to the leader's files, then sends
// a write followed by a PING.
func (w *window) pingWithStalledJournal(leader *proc.Node) {
	w.lead(leader)
	client := redis.NewClient(&redis.Options{Addr: leader.RESP, ReadTimeout: 30 * time.Second, MaxRetries: -1})
	defer client.Close()
	dir := filepath.Join(leader.Dir, logstore.Segmented.Name())
	run(w.t, "sync", "--file-system", dir)
	for _, path := range append(w.logFiles(leader), dir) {
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour)); !errors.Is(err, os.ErrNotExist) { // a new segment may have been renamed
			proc.Must(w.t, err)
		}
	}
	var stuck sync.WaitGroup
	defer stuck.Wait()
	w.frozen(func() {
		stuck.Go(func() { _ = exec.Command("sync", dir).Run() })
		time.Sleep(200 * time.Millisecond)
		stuck.Go(func() { client.Set(ctx, "k", "v", 0) })
		time.Sleep(200 * time.Millisecond)
		proc.Must(w.t, client.Ping(ctx).Err())
	})
}

// window is a cluster whose first node has a freezable disk. The disk's image is on another file
// system; while that is frozen, the kernel accepts the node's writes but completes none.
type window struct {
	t           *testing.T
	cluster     *proc.Cluster
	disk, below *disk
	keys        []string // acknowledged
}

func newWindow(t *testing.T, binary string, env ...string) *window {
	t.Helper()
	w := &window{t: t, below: newDisk(t)}
	w.disk = newDiskIn(t, w.below.mount)
	rotation := keyRotation(t)
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprint("node", i+1), "--log-store", "segments") // bbolt's writes never return early
		n.Binary, n.Env, n.Keys = binary, env, rotation
		nodes = append(nodes, n)
	}
	nodes[0].Dir = w.disk.mount + "/data"
	w.cluster = proc.StartClusterOf(t, nodes...)
	return w
}

// losePower cuts the power once and returns the lost writes. The followers are only killed, so they
// keep all their data.
func (w *window) losePower() (gone []string) {
	t, nodes := w.t, w.cluster.Nodes
	leader, ahead, away := nodes[0], nodes[1], nodes[2]
	w.lead(leader)
	away.Kill()
	key := w.cutInWindow(leader, ahead)
	w.disk.swap(t)

	leader.Start()
	away.Start()
	leader.WaitReady(proc.Timeout)
	if len(leader.Lost([]string{key})) == 0 {
		t.Errorf("%s survived: the leader's write was not in flight", key)
	}
	ahead.Start()
	for _, n := range nodes {
		if missing := n.WaitReady(proc.Timeout).Lost(w.keys); len(missing) > 0 {
			gone = append(gone, fmt.Sprintf("%s lacks acknowledged writes: %s", n.ID, strings.Join(missing, ", ")))
		}
	}
	return gone
}

// lead transfers leadership to n and waits until it acknowledges a write.
func (w *window) lead(n *proc.Node) {
	key := fmt.Sprint("before-", len(w.keys))
	proc.Eventually(w.t, proc.Timeout, n.ID+" takes a write", func() error {
		if other := w.cluster.Leader(); other != n {
			_, _ = other.Do("RAFT.TRANSFER", n.ID) // a failure shows up in the write
		}
		_, err := n.Do("SET", key, key)
		return err
	})
	w.keys = append(w.keys, key)
}

// cutInWindow freezes the leader's disk and sends a write. Once the follower has stored it, both
// nodes are killed and the leader's disk is copied. It returns the key written.
func (w *window) cutInWindow(leader, follower *proc.Node) (key string) {
	t := w.t
	key = fmt.Sprint("window-", len(w.keys))
	before, err := leader.Status()
	proc.Must(t, err)
	client := redis.NewClient(&redis.Options{Addr: leader.RESP, ReadTimeout: -1, MaxRetries: -1})
	defer client.Close()
	proc.Must(t, client.Ping(ctx).Err())
	w.disk.writeUnsynced(t)

	answer := make(chan error, 1)
	w.frozen(func() {
		go func() { answer <- client.Set(ctx, key, key, 0).Err() }()
		proc.Eventually(t, proc.Timeout, "the follower stores what the leader's disk has not", func() error {
			s, err := follower.Status()
			if err == nil && s.LastLogIndex <= before.LastLogIndex {
				err = fmt.Errorf("its log ends at %d", s.LastLogIndex)
			}
			return err
		})
		select { // give a buggy leader time to reply early
		case err := <-answer:
			answer <- err
		case <-time.After(200 * time.Millisecond):
		}
		select {
		case <-leader.Signal(syscall.SIGKILL):
			w.wantLocked(leader)
		case <-time.After(200 * time.Millisecond): // without io_uring, the process exits only when its write completes
		}
		follower.Kill()
		w.disk.copyImage(t)
	})
	leader.Kill()
	if <-answer == nil {
		w.keys = append(w.keys, key)
	}
	return key
}

// wantLocked checks that a segment stays locked after its process exits with a write in flight.
// Otherwise that write could overwrite the next process's data.
func (w *window) wantLocked(n *proc.Node) {
	files := w.logFiles(n)
	for _, path := range files {
		f, err := os.Open(path)
		proc.Must(w.t, err)
		err = logstore.Lock(f, false)
		proc.Must(w.t, f.Close())
		if errors.Is(err, logstore.ErrInUse) {
			return
		}
	}
	w.t.Errorf("%s has ended while its write is in flight, and none of %q is locked", n.ID, files)
}

func (w *window) logFiles(n *proc.Node) []string {
	files, err := filepath.Glob(filepath.Join(n.Dir, logstore.Segmented.Name(), "*"))
	proc.Must(w.t, err)
	return files
}

// frozen runs fn while the disk is frozen.
func (w *window) frozen(fn func()) {
	run(w.t, "fsfreeze", "--freeze", w.below.mount)
	defer run(w.t, "fsfreeze", "--unfreeze", w.below.mount)
	fn()
}
