// Package disk stands between hashicorp/raft and the stores that hold its log and vote. A
// write that failed ends the process, because nobody knows what is on disk then. A full disk
// is a milder case: entries are refused, and nothing is half written. The package knows how
// much space is left and since when a write has been under way. It does not know the cluster:
// package cluster decides who leads while the disk is full or hangs.
package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// Config is what New needs.
type Config struct {
	Dir     *datadir.Dir
	Reserve int64 // bytes that should stay free
	Log     *slog.Logger
	// Now is a clock that stands still while the process does.
	Now func() time.Duration
	// Leads reports whether the library's node leads, or has not started yet. It is called
	// from the library's main loop, which changes that.
	Leads func() bool
	// Proposes is Leads, but false before the start.
	Proposes func() bool
	// Ballast is how many bytes are set aside for a full disk; 0 means 4 MiB.
	Ballast int64
	// Cut is called when the log's entries from an index on were removed.
	Cut func(from uint64)
	// Wrote, if set, is called with how long each write took, until it was on the disk.
	Wrote func(took time.Duration)
	// Fail has the process end with an error. Ended is closed when the node has stopped.
	Fail  func(error)
	Ended <-chan struct{}
}

// Disk is the disk that Raft's log and vote lie on.
type Disk struct {
	cfg    Config
	armed  atomic.Bool  // the library's goroutines run: errors can no longer be returned
	began  atomic.Int64 // when the current write began, by Now; 0 if there is none
	stores atomic.Int64 // when the current write of entries began, by Now; 0 if there is none
	cut    atomic.Bool  // the end of the log was removed, and nothing has been written since

	pending atomic.Pointer[pending] // the append that is under way, if the library does not wait for it

	short  atomic.Bool  // below the reserve
	denied atomic.Int64 // how many bytes last found no space; 0 once there is space again
	copies bool         // the file system copies on write

	statfs func(path string, s *unix.Statfs_t) error // the system's; tests have disks of their own

	// For Measure alone:
	probed    time.Duration // when it was last tried whether those bytes would find space
	countless bool          // the file system says that it has no inodes left, and has
}

// New returns the disk of a data directory.
func New(cfg Config) *Disk {
	d := &Disk{cfg: cfg, statfs: unix.Statfs}
	d.learnKind()
	return d
}

// Guard puts the disk between the library and its stores.
func (d *Disk) Guard(logs raft.LogStore, votes raft.StableStore) (raft.LogStore, raft.StableStore) {
	logs = faults.Log(logs)
	return &guardedLog{LogStore: logs, early: early(logs), d: d}, &guardedVote{StableStore: votes, d: d}
}

// Arm says whether the library runs. While it does, an error that it could not bear ends the
// process instead of being returned.
func (d *Disk) Arm(on bool) { d.armed.Store(on) }

// WritingSince is when the write that is under way began, by Config.Now; 0 if none is.
func (d *Disk) WritingSince() time.Duration { return time.Duration(d.began.Load()) }

// StoringSince is WritingSince for writes of entries only.
func (d *Disk) StoringSince() time.Duration { return time.Duration(d.stores.Load()) }

// write runs one write, after all earlier ones.
func (d *Disk) write(fn func() error) error {
	if err := d.settle(); err != nil {
		return err
	}
	return d.timed(func() error {
		faults.AwaitDisk()
		faults.SlowDisk()
		return fn()
	})
}

// timed runs a write, and notes when it began.
func (d *Disk) timed(fn func() error) error {
	began := d.cfg.Now()
	d.began.Store(max(1, int64(began)))
	err := fn()
	d.began.Store(0)
	if d.cfg.Wrote != nil {
		d.cfg.Wrote(d.cfg.Now() - began)
	}
	return err
}

// halt ends the process. What is on disk is not known, or is not what was written, and the
// library would go on or panic. It returns only before the library runs.
func (d *Disk) halt(err error) error {
	if !d.armed.Load() {
		return err
	}
	d.cfg.Fail(err)
	<-d.cfg.Ended // the program ends the process; in tests, stopping the node ends this goroutine
	runtime.Goexit()
	return err
}

// guardedLog is the Raft log as the library sees it.
type guardedLog struct {
	raft.LogStore
	early logstore.EarlyStore // the same store; nil if the library has to wait for each append
	d     *Disk
}

func (g *guardedLog) GetLog(index uint64, log *raft.Log) error {
	if g.d.getPending(index, log) {
		return nil
	}
	err := g.LogStore.GetLog(index, log)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return g.d.halt(fmt.Errorf("the Raft log cannot be read: %w", err))
	}
	return err
}

func (g *guardedLog) StoreLog(e *raft.Log) error { return g.StoreLogs([]*raft.Log{e}) }

// StoreLogs returns an error only if the disk is full, nothing was stored, and the library may
// go on. In two cases it may not. One is a log that has just lost its end: the library still
// counts it as the last entry. The other is a configuration that this leader made: the library
// works by it although it is not stored (raft.go, appendConfigurationEntry).
func (g *guardedLog) StoreLogs(es []*raft.Log) error {
	g.d.stores.Store(max(1, int64(g.d.cfg.Now())))
	defer g.d.stores.Store(0)
	err := logstore.ErrNoSpace
	if g.d.hasRoom(bytesOf(es)) {
		err = g.append(es)
	}
	if errors.Is(err, logstore.ErrNoSpace) {
		g.d.deny(bytesOf(es))
		if bytesOf(es) <= ballastFor && g.d.dropBallast() {
			err = g.append(es)
		}
	}
	switch {
	case err == nil:
		g.d.cut.Store(false)
		return nil
	case errors.Is(err, logstore.ErrNoSpace) && !g.d.cut.Load() && !g.d.appoints(es):
		return err
	}
	return g.d.halt(fmt.Errorf("the Raft log cannot be written: %w", err))
}

func (g *guardedLog) append(es []*raft.Log) error {
	if !g.overlaps(es) {
		return g.d.write(func() error { return g.LogStore.StoreLogs(es) })
	}
	if err := g.d.settle(); err != nil {
		return err
	}
	return g.begin(es)
}

// appoints reports whether entries hold a configuration that this node, as the leader, has just
// made.
func (d *Disk) appoints(es []*raft.Log) bool {
	return d.cfg.Leads() && slices.ContainsFunc(es, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration })
}

func bytesOf(es []*raft.Log) (size int) {
	for _, e := range es {
		size += len(e.Data) + len(e.Extensions)
	}
	return size
}

func (g *guardedLog) DeleteRange(min, max uint64) error {
	g.d.makeRoom()
	last, err := g.LastIndex()
	if err = errors.Join(err, g.d.settle()); err == nil {
		err = g.LogStore.DeleteRange(min, max)
	}
	switch {
	case err == nil:
		if max >= last {
			g.d.cut.Store(true)
			g.d.cfg.Cut(min)
		}
		return nil
	case errors.Is(err, logstore.ErrNoSpace):
		g.d.deny(0)
		return err
	}
	err = fmt.Errorf("the Raft log cannot be cut: %w", err)
	if g.d.armed.Load() {
		g.d.cfg.Fail(err) // the library gives up what it was doing, and does nothing with the rest
	}
	return err
}

// guardedVote is the term and the vote as the library sees them. The library panics if they
// cannot be written.
type guardedVote struct {
	raft.StableStore
	d *Disk
}

func (g *guardedVote) Set(key, val []byte) error {
	g.d.makeRoom()
	return g.result(g.d.write(func() error { return g.StableStore.Set(key, val) }))
}

func (g *guardedVote) SetUint64(key []byte, val uint64) error {
	g.d.makeRoom()
	return g.result(g.d.write(func() error { return g.StableStore.SetUint64(key, val) }))
}

func (g *guardedVote) result(err error) error {
	if err == nil {
		return nil
	}
	return g.d.halt(fmt.Errorf("the vote cannot be written: %w", err))
}
