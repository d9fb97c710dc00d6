// Package pressure keeps open snapshots and overtaken reads from exhausting a node's memory.
//
// While they are open, writes preserve the old data for them. That memory differs between replicas, so no
// limit in the log can count it, and the node's memory watcher cannot release it while Apply holds the
// lock. Long work therefore checks the heap itself, through a SnapshotGuard. Nothing here affects the state.
package pressure

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/workmem"
)

const (
	// writesPerCheck is the number of commands of a unit, or of copied pages, between two checks.
	writesPerCheck = 128
	// minHeadroom is the memory that must be free at a check.
	minHeadroom = 2 << 20
)

// ErrRevoked is the error of a Lease after Revoke.
var ErrRevoked = errors.New("this node is replacing its state with the leader's")

// Reads is the set of reads that a writer has overtaken.
type Reads interface {
	HasOvertaken() bool
	AwaitOvertaken()
}

// SnapshotGuard watches the heap and tracks the open snapshots. Its methods need the Machine's exclusive lock,
// unless they say otherwise.
type SnapshotGuard struct {
	Heap  workmem.Heap // may be nil
	Reads Reads
	// AfterCall is the callback that a logged script invokes after each of its writes.
	AfterCall func()

	writes int   // since the last check
	shrunk int64 // pages that deletions have replaced

	mu     sync.Mutex // take the Machine's lock first
	leases []*Lease   // changed under both locks, so either suffices to read it
}

// CountWrite counts a command or a copied page. If memory is short, it waits for the overtaken reads, then abandons
// the open snapshots, and then waits for a collection. The caller must not be in the middle of changing a database's
// tables.
func (m *SnapshotGuard) CountWrite() {
	if m.writes++; m.writes >= writesPerCheck {
		m.writes = 0
		m.Relieve(minHeadroom)
		m.Pace()
	}
}

// ResetWrites restarts the count, so that only long work checks the heap.
func (m *SnapshotGuard) ResetWrites() { m.writes = 0 }

// Relieve waits for the overtaken reads and then abandons the open snapshots, each only if the heap has no
// room for n bytes. It reports whether it did either. See CountWrite for when it may be called.
func (m *SnapshotGuard) Relieve(n int64) (relieved bool) {
	if m.Reads.HasOvertaken() && m.Lacks(n) {
		m.Reads.AwaitOvertaken()
		relieved = true
	}
	if slices.ContainsFunc(m.leases, (*Lease).holdsData) && m.Lacks(n) {
		for _, l := range m.leases {
			l.abandon()
		}
		relieved = true
	}
	return relieved
}

// Lacks reports whether the heap has no room for n bytes. It needs no lock.
func (m *SnapshotGuard) Lacks(n int64) bool {
	if m.Heap == nil {
		return false
	}
	if !m.Heap.Claim(n) {
		return true
	}
	m.Heap.Unclaim(n)
	return false
}

// CountShrink counts a page that a deletion has replaced. A long deletion produces garbage faster than the
// collector of a full node frees it.
func (m *SnapshotGuard) CountShrink() {
	if m.shrunk++; m.shrunk%writesPerCheck == 0 {
		m.Pace()
	}
}

// Pace waits for a collection if garbage has taken the process over its limit. It needs no lock.
func (m *SnapshotGuard) Pace() {
	if m.Heap != nil {
		m.Heap.Pace()
	}
}

// Lease registers an open snapshot.
func (m *SnapshotGuard) Lease(keys *keyspace.Snapshot) *Lease {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := &Lease{monitor: m, keys: keys}
	m.leases = append(m.leases, l)
	return l
}

// Revoke fails every open Lease with ErrRevoked.
func (m *SnapshotGuard) Revoke() { m.Cancel(ErrRevoked) }

// Cancel fails every open Lease with err.
func (m *SnapshotGuard) Cancel(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.leases {
		l.err = err
	}
}

// Leases returns the number of open snapshots. It needs no lock.
func (m *SnapshotGuard) Leases() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.leases)
}

// A Lease is a snapshot's permission to keep old data alive. The SnapshotGuard may withdraw it at any time.
type Lease struct {
	monitor *SnapshotGuard
	keys    *keyspace.Snapshot // nil once abandoned; guarded by the Machine's lock
	err     error              // guarded by monitor.mu
}

// Release ends the lease. It may be called repeatedly, and needs the Machine's exclusive lock.
func (l *Lease) Release() {
	m := l.monitor
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leases = slices.DeleteFunc(m.leases, func(other *Lease) bool { return other == l })
}

// Err returns why the snapshot can no longer be written, or nil. It does not wait for Apply, so that the
// snapshot's writer can let go of the value that it is writing.
func (l *Lease) Err() error {
	l.monitor.mu.Lock()
	defer l.monitor.mu.Unlock()
	return l.err
}

// Writer wraps w so that it paces allocations, and fails once Err does.
func (l *Lease) Writer(w io.Writer) io.Writer { return leasedWriter{l, w} }

func (l *Lease) holdsData() bool { return l.keys != nil }

func (l *Lease) abandon() {
	if !l.holdsData() {
		return
	}
	l.monitor.mu.Lock()
	l.err = cmp.Or(l.err, keyspace.ErrAbandoned)
	l.monitor.mu.Unlock()
	l.keys.Abandon()
	l.keys = nil
}

type leasedWriter struct {
	lease *Lease
	w     io.Writer
}

func (w leasedWriter) Write(b []byte) (int, error) {
	if err := w.lease.Err(); err != nil {
		return 0, err
	}
	w.lease.monitor.Pace()
	return w.w.Write(b)
}
