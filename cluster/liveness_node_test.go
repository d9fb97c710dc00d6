package cluster

import (
	"context"
	"io"
	"log/slog"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/tests/support/memnet"
)

// A simNode is a machine in a simulation. Like a supervisor, it keeps a Node running unless a fault
// holds it down.
type simNode struct {
	sim      *simulation
	id       string
	host     *memnet.Host
	disk     simDisk
	template *testNode
	log      *slog.Logger
	priority atomic.Int64
	replaced bool // it is being removed and added; owned by the test's goroutine

	process atomic.Pointer[simProcess] // nil while the node is down; written under mu
	mu      task.Mutex
	holds   int // guarded by mu; how many faults keep the node down
}

// simProcess is one run of a simNode.
type simProcess struct {
	*Node
	ctx  context.Context // canceled when the process is killed
	kill context.CancelFunc
}

func newSimNode(s *simulation, id string) *simNode {
	n := &simNode{sim: s, id: id, host: s.fabric.NewHost(), template: newNode(s.t, id), mu: task.NewMutex(), holds: 1}
	n.template.wait = 3 * time.Second // the default, on which the bounds in guarantees.md depend
	n.template.addr, n.template.logs, n.log = n.host.Addr(), io.Discard, simLogger(s.t, id, 20)
	return n
}

func (n *simNode) String() string {
	if n == nil {
		return "none"
	}
	return n.id
}

// running returns the Node, or nil if n is nil or down.
func (n *simNode) running() *Node {
	if n != nil {
		if p := n.process.Load(); p != nil {
			return p.Node
		}
	}
	return nil
}

// crash kills the node, and keeps it down until restart is called.
func (n *simNode) crash() (restart func()) {
	n.hold()
	return n.release
}

// wipe restarts the node with an empty data directory.
func (n *simNode) wipe() {
	defer n.crash()()
	if err := os.RemoveAll(n.template.dir); err != nil {
		n.sim.t.Error(err)
	}
}

func (n *simNode) raisePriority() (undo func()) {
	change := func(by int64) {
		if priority, node := n.priority.Add(by), n.running(); node != nil {
			node.LeaderPriority().Store(priority)
		}
	}
	change(1)
	return func() { change(-1) }
}

// hold kills the process. Its sockets close first, so that its peers see nothing of a graceful shutdown.
func (n *simNode) hold() {
	n.mu <- struct{}{}
	defer n.mu.Unlock()
	n.holds++
	if p := n.process.Swap(nil); p != nil {
		n.host.Kill()
		p.kill()
		_ = p.Stop(p.ctx) // the disk may be failing
		n.log.Info("killed")
	}
}

func (n *simNode) release() {
	n.mu <- struct{}{}
	defer n.mu.Unlock()
	if n.holds--; n.holds == 0 && n.sim.ctx.Err() == nil {
		n.start()
	}
}

func (n *simNode) start() {
	p := new(simProcess)
	p.ctx, p.kill = context.WithCancel(n.sim.ctx)
	cfg := n.template.config(n.id, nil)
	cfg.Listen, cfg.Dial, cfg.Logger, cfg.LeaderPriority = n.host.Listen, n.host.Dial, n.log, int(n.priority.Load())
	n.disk.attach(&cfg, p)
	var err error
	if p.Node, err = Open(cfg, fsm.New()); err != nil && strings.Contains(err.Error(), "has left cluster") {
		return // it was removed, but the reply was lost; replaceRepeatedly wipes it later
	} else if err != nil {
		n.sim.t.Errorf("open %s: %v", n, err)
		return
	}
	if err := p.Start(); err != nil {
		n.sim.t.Errorf("start %s: %v", n, err)
	}
	n.process.Store(p)
	n.log.Info("started")
	n.sim.tasks.Go(func() { n.supervise(p) })
}

// supervise restarts a process that exits by itself, which only a full disk justifies.
func (n *simNode) supervise(p *simProcess) {
	select {
	case err := <-p.Fatal():
		if n.log.Error("exited", "error", err); !n.disk.wasFull.Load() {
			n.sim.t.Errorf("%s exited: %v", n, err)
		}
		defer n.crash()()
		sleep.For(n.sim.ctx, 200*ms)
	case <-p.ctx.Done():
	}
}

// stores is a set of the places where a node waits for a disk.
type stores uint8

const (
	logStore stores = 1 << iota
	voteStore
	snapshotStore
	logReads
	snapshotReads
	applierFiles // whatever applying an entry needs, such as cold values and the archive
	numStores    = iota
	allStores    = logStore | voteStore | snapshotStore // all writes of Raft
)

var storeNames = [numStores]string{"log writes", "vote writes", "snapshot writes", "log reads", "snapshot reads", "applier"}

// A diskFault affects some stores.
type diskFault struct {
	stores     stores
	latency    time.Duration // of each sync or read
	hung, full bool
}

// simDisk injects faults into a node's stores.
type simDisk struct {
	changed task.Signal
	wasFull atomic.Bool // a write has failed

	mu     sync.Mutex
	faults []*diskFault // guarded by mu
}

func (d *simDisk) inject(f diskFault) (heal func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = append(d.faults, &f)
	return func() {
		defer d.changed.Broadcast()
		d.mu.Lock()
		defer d.mu.Unlock()
		d.faults = slices.DeleteFunc(d.faults, func(other *diskFault) bool { return other == &f })
	}
}

// condition sums up the faults that affect all of the given stores.
func (d *simDisk) condition(s stores) (sum diskFault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.faults {
		if f.stores&s == s {
			sum = diskFault{s, max(sum.latency, f.latency), sum.hung || f.hung, sum.full || f.full}
		}
	}
	return sum
}

func (d *simDisk) attach(cfg *Config, p *simProcess) {
	cfg.wrapLog = func(s raft.LogStore) raft.LogStore { return simLog{s, storeAccess{d, p, logStore}} }
	cfg.wrapVotes = func(s raft.StableStore) raft.StableStore { return simVotes{s, storeAccess{d, p, voteStore}} }
	cfg.wrapSnapshots = func(s raft.SnapshotStore) raft.SnapshotStore {
		return simSnapshots{s, storeAccess{d, p, snapshotStore}}
	}
	cfg.Tap = simTap{storeAccess{d, p, applierFiles}}
	cfg.statfs = func(path string, s *unix.Statfs_t) error {
		err := unix.Statfs(path, s)
		if d.condition(allStores).full {
			s.Bavail = 0
		}
		return err
	}
}

// storeAccess applies a disk's faults to one store of one process.
type storeAccess struct {
	disk    *simDisk
	process *simProcess
	store   stores
}

// condition spares a process until Raft runs, because it holds a sync.Mutex while it starts Raft.
func (a storeAccess) condition() diskFault {
	if a.process.Node == nil || a.process.state.Raft.Load() == nil {
		return diskFault{}
	}
	return a.disk.condition(a.store)
}

// sync waits for as long as one sync or read takes.
func (a storeAccess) sync() {
	_ = a.disk.changed.Until(a.process.ctx, func() bool { return !a.condition().hung }) // ends with the process
	if latency := a.condition().latency; latency > 0 {
		sleep.For(a.process.ctx, latency)
	}
}

// write runs a write that needs the given number of syncs.
func (a storeAccess) write(syncs int, write func() error) error {
	if a.condition().full {
		a.disk.wasFull.Store(true)
		return logstore.ErrNoSpace
	}
	for range syncs {
		a.sync()
	}
	return write()
}

type simLog struct {
	raft.LogStore
	storeAccess
}

func (l simLog) StoreLogs(es []*raft.Log) error {
	return l.write(1, func() error { return l.LogStore.StoreLogs(es) })
}

func (l simLog) GetLog(index uint64, e *raft.Log) error {
	storeAccess{l.disk, l.process, logReads}.sync()
	return l.LogStore.GetLog(index, e)
}

func (l simLog) StoresEarly() bool { return true }

// StoreLogsEarly waits outside of the real store, which holds a sync.Mutex during a write.
func (l simLog) StoreLogsEarly(es []*raft.Log, started func()) error {
	return l.write(0, func() error {
		started()
		l.sync()
		return l.LogStore.StoreLogs(es)
	})
}

// simVotes takes two syncs per write, as bbolt does.
type simVotes struct {
	raft.StableStore
	storeAccess
}

func (v simVotes) Set(key, val []byte) error {
	return v.write(2, func() error { return v.StableStore.Set(key, val) })
}

func (v simVotes) SetUint64(key []byte, val uint64) error {
	if logstore.IsStaged(key) {
		return v.StableStore.SetUint64(key, val)
	}
	return v.write(2, func() error { return v.StableStore.SetUint64(key, val) })
}

type simSnapshots struct {
	raft.SnapshotStore
	storeAccess
}

func (s simSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, t raft.Transport) (sink raft.SnapshotSink, err error) {
	err = s.write(3, func() error {
		sink, err = s.SnapshotStore.Create(v, index, term, c, configIndex, t)
		return err
	})
	return sink, err
}

func (s simSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	storeAccess{s.disk, s.process, snapshotReads}.sync()
	return s.SnapshotStore.Open(id)
}

// simTap stalls the applier. A stall inside the Machine would hold a sync.Mutex, and so stop simulated time.
type simTap struct{ storeAccess }

func (t simTap) Append(fsm.Position, *entry.Batch, []byte) { t.sync() }
func (simTap) Skip(uint64, int64)                          {}
func (simTap) Oldest() uint64                              { return math.MaxUint64 }

// simLogger returns a logger that shows simulated time. A failed test prints its last lines.
func simLogger(t *testing.T, id string, lines int) *slog.Logger {
	var w io.Writer = os.Stderr
	if !printsLogs() || *seedCount > 1 {
		w = keepLines(t, id, lines)
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
			return slog.String("t", simTime(a.Value.Time()))
		}
		return a
	}})).With("node", id)
}

// simTime formats a time in a bubble, whose clock starts at midnight.
func simTime(t time.Time) string { return t.Format("04:05.000") }
