// Package tiering watches a node's cold values. It times their reads, reports a read that is stuck, predicts when the
// disk will be full, and makes backups and audits give way when the files that they keep fill the disk. It does not read
// or write cold values.
package tiering

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/stats"
)

const (
	checkInterval = time.Second
	// recentChecks is the number of checks over which reads are averaged.
	recentChecks = 6
	// gracePeriod is how long backups and audits may keep a disk full.
	gracePeriod = 10 * time.Second
)

// ErrDiskFull ends a backup, export or audit whose old values keep the disk full.
var ErrDiskFull = errors.New("abandoned, because this node is short of disk space")

// Machine is the part of *fsm.Machine that a Monitor uses.
type Machine interface {
	Bytes() int64
	PinnedBytes() int64
	TieringStats() fsm.TieringStats
	CancelSnapshots(error)
}

// Node is the part of *cluster.Node that a Monitor uses.
type Node interface {
	Local() api.Local
	Loading() bool
	WritingSnapshot() bool
}

// A Monitor watches one node. Its methods, except Run and Check, are safe for concurrent use.
type Monitor struct {
	machine Machine
	log     *slog.Logger
	reads   readTimes
	hurry   atomic.Bool

	mu     sync.Mutex
	latest diagnosis.Tiering // guarded by mu; the result of the last Check

	// Only Check uses these.
	readings  []reading // the last recentChecks+1, oldest first
	growth    forecast
	sampled   [2]int64  // the size of all data and of the cold data when latest.Pinned was estimated
	fullSince time.Time // zero unless files that only snapshots use keep the disk full
	failing   bool      // the log says that cold values cannot be written
}

// A reading is the state of the counters at one check.
type reading struct {
	at           time.Time
	hits, misses int64
	latency      stats.Histogram
}

// New returns a Monitor of m's cold values.
func New(m Machine, log *slog.Logger) *Monitor { return &Monitor{machine: m, log: log} }

// Status describes the cold values without waiting for Apply. It returns nil if m is nil.
func (m *Monitor) Status() *diagnosis.Tiering {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	t := m.latest
	m.mu.Unlock()
	s := m.machine.TieringStats()
	if t.Keys, t.Cold, t.Files = s.Keys, s.Bytes, s.FileBytes; s.Err != nil {
		t.Error = s.Err.Error()
	}
	return &t
}

// Hurries reports whether backups and audits must not be throttled, because the disk is running out of space for the
// files that they keep. m may be nil.
func (m *Monitor) Hurries() bool { return m != nil && m.hurry.Load() }

// Run calls Check periodically, until ctx is done.
func (m *Monitor) Run(ctx context.Context, node Node) {
	for m.Check(time.Now(), node); sleep.For(ctx, checkInterval); {
		m.Check(time.Now(), node)
	}
}

// Check updates the Status, and frees disk space if that is needed. It may wait for the entry that is being applied.
func (m *Monitor) Check(now time.Time, node Node) {
	s, data, disk := m.machine.TieringStats(), m.machine.Bytes(), node.Local().Disk
	t := *m.Status()
	t.Capacity, t.Error = disk.Capacity, ""
	m.describeReads(&t, reading{now, s.Hits, s.Misses, m.reads.percentiles()})
	if node.Loading() {
		m.growth, t.FullIn = forecast{}, 0
	} else {
		if sizes := [2]int64{data, s.Bytes}; sizes != m.sampled {
			m.sampled, t.Pinned = sizes, m.machine.PinnedBytes()
		}
		m.growth.add(now, data)
		t.FullIn = m.growth.secondsUntil(roomOn(disk, data))
	}
	m.mu.Lock()
	m.latest = t
	m.mu.Unlock()
	m.logFailure(s.Err)
	m.hurry.Store(s.Held > max(disk.ColdRoom, 0))
	m.releaseFiles(now, node, disk.Low && s.Held > 0)
}

// roomOn returns by how much the data may grow before a disk is full, whether by itself or with other files.
func roomOn(disk api.DiskSpace, data int64) int64 {
	if disk.Capacity == 0 {
		return 0
	}
	return min(disk.Capacity-data, disk.Free-disk.Reserve)
}

func (m *Monitor) describeReads(t *diagnosis.Tiering, last reading) {
	m.readings = append(m.readings[max(len(m.readings)-recentChecks, 0):], last)
	first := &m.readings[0]
	hits, misses := float64(last.hits-first.hits), float64(last.misses-first.misses)
	t.Reads, t.MissRate = misses/max(last.at.Sub(first.at), checkInterval).Seconds(), misses/max(hits+misses, 1)
	for i := range last.latency {
		last.latency[i] -= first.latency[i]
	}
	t.ReadP50, t.ReadP99 = last.latency.Percentile(50).Seconds()*1000, last.latency.Percentile(99).Seconds()*1000
}

// releaseFiles ends the open snapshots once they have kept the disk full for the grace period. It spares the node's own
// snapshot, which frees the log.
func (m *Monitor) releaseFiles(now time.Time, node Node, full bool) {
	switch {
	case !full:
		m.fullSince = time.Time{}
	case m.fullSince.IsZero():
		m.fullSince = now
	case now.Sub(m.fullSince) >= gracePeriod && !node.WritingSnapshot():
		m.log.Warn("ending the backups, exports and audits in progress, because the disk has no space for the old values that they keep")
		m.machine.CancelSnapshots(ErrDiskFull)
		m.fullSince = time.Time{}
	}
}

func (m *Monitor) logFailure(err error) {
	switch {
	case err != nil && !m.failing:
		m.log.Warn("cannot write cold values; the data can only grow until the memory is full", "error", err)
	case err == nil && m.failing:
		m.log.Info("cold values can be written again")
	}
	m.failing = err != nil
}
