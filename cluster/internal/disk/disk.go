// Package disk wraps the log and stable stores for hashicorp/raft and decides what happens when a
// write fails. An I/O error is fatal, because the on-disk state is then unknown. A full disk is not
// fatal: new entries are rejected, and nothing is left half written.
//
// The package also tracks free space and the age of the write in flight. It knows nothing about the
// cluster: package cluster decides which node leads while the disk is full or stalled.
package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// Config configures a Disk.
type Config struct {
	Dir *datadir.Dir
	// Reserve is the number of bytes that should stay free. 0 means DefaultReserve, plus the space for
	// the next snapshot.
	Reserve   int64
	Compactor Compactor
	// ColdFiles, if set, returns the size of the files with cold values, and whether the node has data tiering.
	ColdFiles func() (bytes int64, tiering bool)
	Log       *slog.Logger
	// Now is a monotonic clock that does not advance while the process is paused.
	Now func() time.Duration
	// LeaderOrStarting reports whether this node is the leader or Raft has not started yet. It is
	// called from Raft's main loop, so the state cannot change concurrently.
	LeaderOrStarting func() bool
	// IsLeader reports whether this node is the leader. It returns false before Raft has started.
	IsLeader func() bool
	// Ballast is the size in bytes of the file that reserves space for emergencies (see
	// ballastFile); 0 means 4 MiB, or less on a small volume.
	Ballast int64
	// OnTruncate is called after the log's tail is deleted, with the index of the first deleted
	// entry.
	OnTruncate func(from uint64)
	// OnWrite, if set, is called with the latency of each durable write.
	OnWrite func(took time.Duration)
	// WrapLog, WrapVotes and Statfs, if set, let a test make the disk fail.
	WrapLog   func(raft.LogStore) raft.LogStore
	WrapVotes func(raft.StableStore) raft.StableStore
	Statfs    func(path string, s *unix.Statfs_t) error
	// Fail makes the process exit with an error. Stopped is closed when the node has stopped.
	Fail    func(error)
	Stopped <-chan struct{}
}

// Disk monitors the disk that holds the Raft log and vote.
type Disk struct {
	cfg         Config
	raftRunning atomic.Bool  // Raft is running, so fatal errors end the process instead of being returned
	writeStart  atomic.Int64 // Config.Now at the start of the write in flight, or 0
	writes      atomic.Int32 // in flight
	appendStart atomic.Int64 // like writeStart, for log appends only
	truncated   atomic.Bool  // the tail was truncated and nothing has been appended since

	pending atomic.Pointer[pendingAppend] // the overlapped append in flight, or nil
	reads   logReads

	rejected atomic.Pointer[rejection] // nil if the last append succeeded
	// snapshotRejected is set when the leader's snapshot finds no space, until a snapshot or an entry is stored.
	snapshotRejected atomic.Bool
	installFailed    atomic.Bool // like snapshotRejected, for a failure with any cause

	measured    atomic.Pointer[Space] // at the last Measure, or nil
	appended    atomic.Int64          // bytes that this process has added to the log
	overdraft   atomic.Int64          // the part of maxOverdraft that is used
	hasBallast  atomic.Bool
	remeasuring atomic.Bool

	lowSpace    atomic.Bool  // free space is below the reserve
	deniedBytes atomic.Int64 // bytes needed by the last write that found the disk full; 0 once there is space
	copyOnWrite bool         // the file system is copy-on-write

	statfs func(path string, s *unix.Statfs_t) error // replaced in tests

	measuring       sync.Mutex    // serializes Measure, and guards the fields below
	lastProbe       time.Duration // when probeFile was last written to test for deniedBytes of space
	inodesUncounted bool          // the file system reports no free inodes but can create files
}

// New returns a Disk for cfg.Dir.
func New(cfg Config) *Disk {
	d := &Disk{cfg: cfg, statfs: unix.Statfs}
	if cfg.Statfs != nil {
		d.statfs = cfg.Statfs
	}
	d.detectCopyOnWrite()
	return d
}

// Guard wraps the stores for use by hashicorp/raft.
func (d *Disk) Guard(logs raft.LogStore, votes raft.StableStore) (raft.LogStore, raft.StableStore) {
	if logs = faults.Log(logs); d.cfg.WrapLog != nil {
		logs = d.cfg.WrapLog(logs)
	}
	if d.cfg.WrapVotes != nil {
		votes = d.cfg.WrapVotes(votes)
	}
	g := &guardedLog{LogStore: logs, early: asEarlyStore(logs), d: d, idleWriter: make(chan *pendingAppend)}
	return g, &guardedVote{StableStore: votes, d: d}
}

// SetRaftRunning records whether Raft is running. While it is, errors that Raft cannot handle make
// the process exit instead of being returned.
func (d *Disk) SetRaftRunning(on bool) { d.raftRunning.Store(on) }

// WritingSince returns Config.Now at the start of the write in flight, or 0 if there is none.
func (d *Disk) WritingSince() time.Duration { return time.Duration(d.writeStart.Load()) }

// Idle reports whether no write is in flight. A write lasts until Config.OnWrite has returned.
func (d *Disk) Idle() bool { return d.writes.Load() == 0 }

// AppendingSince is like WritingSince but only covers log appends.
func (d *Disk) AppendingSince() time.Duration { return time.Duration(d.appendStart.Load()) }

// write runs fn after any pending append has finished.
func (d *Disk) write(fn func() error) error {
	if err := d.awaitPending(); err != nil {
		return err
	}
	return d.timed(func() error {
		faults.AwaitDisk()
		faults.SlowDisk()
		return fn()
	})
}

// timed runs a write and records its start time and latency.
func (d *Disk) timed(fn func() error) error {
	d.writes.Add(1)
	defer d.writes.Add(-1)
	start := d.cfg.Now()
	d.writeStart.Store(max(1, int64(start)))
	err := fn()
	d.writeStart.Store(0)
	if d.cfg.OnWrite != nil {
		d.cfg.OnWrite(d.cfg.Now() - start)
	}
	return err
}

// fatal makes the process exit, because the on-disk state is unknown or corrupt and hashicorp/raft
// would continue or panic. It returns only if Raft is not running.
func (d *Disk) fatal(err error) error {
	if !d.raftRunning.Load() {
		return err
	}
	d.cfg.Fail(err)
	<-d.cfg.Stopped // the process exits first, except in tests
	runtime.Goexit()
	return err
}

// guardedLog is the log store given to hashicorp/raft.
type guardedLog struct {
	raft.LogStore
	early logstore.EarlyStore // the same store, or nil if appends cannot be overlapped
	d     *Disk
	// idleWriter hands an overlapped append to a goroutine that waits in writeAppends.
	idleWriter chan *pendingAppend
}

func (g *guardedLog) GetLog(index uint64, log *raft.Log) error {
	if g.d.getPending(index, log) {
		return nil
	}
	start := g.d.cfg.Now()
	g.d.reads.begin(start)
	err := g.LogStore.GetLog(index, log)
	g.d.reads.end(start)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return g.d.fatal(fmt.Errorf("cannot read the Raft log: %w", err))
	}
	return err
}

func (g *guardedLog) StoreLog(e *raft.Log) error { return g.StoreLogs([]*raft.Log{e}) }

// StoreLogs returns an error only if the disk is full, nothing was stored, and hashicorp/raft can
// safely continue. Any other failure is fatal.
//
// hashicorp/raft cannot continue in two cases. After a tail truncation, it would keep using the old
// last index. After failing to store a configuration entry that it created, it would adopt the
// configuration anyway (appendConfigurationEntry in raft.go).
func (g *guardedLog) StoreLogs(es []*raft.Log) error {
	g.d.appendStart.Store(max(1, int64(g.d.cfg.Now())))
	defer g.d.appendStart.Store(0)
	g.d.paceFollower(totalSize(es))
	err := logstore.ErrNoSpace
	if g.d.hasSpace(totalSize(es)) {
		err = g.append(es)
	}
	if errors.Is(err, logstore.ErrNoSpace) {
		g.d.recordDenied(totalSize(es))
		if totalSize(es) <= maxSmallAppend && g.d.dropBallast() {
			err = g.append(es)
		}
	}
	switch {
	case err == nil:
		g.d.truncated.Store(false)
		g.d.rejected.Store(nil)
		g.d.snapshotRejected.Store(false)
		g.d.installFailed.Store(false)
		g.d.appended.Add(int64(totalSize(es) + len(es)*entryOverhead))
		return nil
	case errors.Is(err, logstore.ErrNoSpace) && !g.d.truncated.Load() && !g.d.hasOwnConfiguration(es):
		g.d.recordRejection(es[0].Index)
		return err
	}
	return g.d.fatal(fmt.Errorf("cannot write the Raft log: %w", err))
}

func (g *guardedLog) append(es []*raft.Log) error {
	if !g.canOverlap(es) {
		return g.d.write(func() error {
			faults.LimitRate(es)
			return g.LogStore.StoreLogs(es)
		})
	}
	if err := g.d.awaitPending(); err != nil {
		return err
	}
	return g.appendOverlapped(es)
}

// hasOwnConfiguration reports whether es contains a configuration that this node just created as
// leader.
func (d *Disk) hasOwnConfiguration(es []*raft.Log) bool {
	return d.cfg.LeaderOrStarting() && slices.ContainsFunc(es, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration })
}

func totalSize(es []*raft.Log) (size int) {
	for _, e := range es {
		size += len(e.Data) + len(e.Extensions)
	}
	return size
}

func (g *guardedLog) DeleteRange(min, max uint64) error {
	g.d.ensureSpace()
	last, err := g.LastIndex()
	if err = errors.Join(err, g.d.awaitPending()); err == nil {
		err = g.LogStore.DeleteRange(min, max)
	}
	if errors.Is(err, logstore.ErrNoSpace) && g.d.dropBallast() { // bbolt needs new pages to free old ones
		err = g.LogStore.DeleteRange(min, max)
	}
	switch {
	case err == nil:
		if max >= last {
			g.d.truncated.Store(true)
			g.d.cfg.OnTruncate(min)
		}
		return nil
	case errors.Is(err, logstore.ErrNoSpace):
		g.d.recordDenied(0)
		return err
	}
	err = fmt.Errorf("cannot delete entries from the Raft log: %w", err)
	if g.d.raftRunning.Load() {
		g.d.cfg.Fail(err) // Raft abandons the operation, so returning is safe
	}
	return err
}

// guardedVote is the stable store given to hashicorp/raft, which panics on write errors.
type guardedVote struct {
	raft.StableStore
	d *Disk
}

func (g *guardedVote) Set(key, val []byte) error {
	return g.commit(func() error { return g.StableStore.Set(key, val) })
}

// SetUint64 does not write a value that is already stored. hashicorp/raft sets the same term again when
// a candidate hears from the leader, and on a slow disk the leader would lose its lease meanwhile.
func (g *guardedVote) SetUint64(key []byte, val uint64) error {
	if logstore.IsStaged(key) {
		return g.checkWrite(g.StableStore.SetUint64(key, val))
	}
	if stored, err := g.GetUint64(key); err == nil && stored == val {
		return g.checkWrite(g.d.awaitPending())
	}
	return g.commit(func() error { return g.StableStore.SetUint64(key, val) })
}

// commit runs fn, which commits one bbolt transaction.
func (g *guardedVote) commit(fn func() error) error {
	g.d.ensureSpace()
	return g.checkWrite(g.d.write(func() error {
		faults.SlowDisk() // a second time, because bbolt syncs its data and then its meta page
		return fn()
	}))
}

func (g *guardedVote) checkWrite(err error) error {
	if err == nil {
		return nil
	}
	return g.d.fatal(fmt.Errorf("cannot write the Raft term or vote: %w", err))
}
