// Package settings holds what CONFIG SET changes while a server runs, in Redis's
// words and units. It knows no commands and nobody who goes by the settings.
package settings

import (
	"sync/atomic"

	"github.com/raftkv/raftkv/resp"
)

// Settings are those of one node. Every field may be read and written from any goroutine.
type Settings struct {
	Protected  atomic.Bool // protected-mode: without a password only this machine's clients are served
	MaxClients atomic.Int64
	Timeout    atomic.Int64 // seconds that a client may be idle; 0: for ever
	KeepAlive  atomic.Int64 // seconds between TCP keepalives; 0: none
	MaxBulk    atomic.Int64 // proto-max-bulk-len, bytes
	MaxCommand CommandLimit // bytes of one command, and of one transaction
	MaxMemory  atomic.Int64 // bytes of the keyspace beyond which it may not grow; 0: no limit
	MaxQuery   atomic.Int64 // client-query-buffer-limit, bytes
	Output     atomic.Pointer[OutputLimits]
	// TrackedKeys is tracking-table-max-keys: how many keys are remembered for clients that
	// are told of changes; 0: any number.
	TrackedKeys     atomic.Int64
	LatencyTracking atomic.Bool // latency-tracking: INFO and LATENCY show how long commands take
	// Percentiles is latency-tracking-info-percentiles: numbers with blanks between them.
	Percentiles atomic.Pointer[string]
	MinReplicas atomic.Int64 // min-replicas-to-write, never more than a majority demands
	// How keys are chosen for eviction: maxmemory-samples, lfu-log-factor, and lfu-decay-time
	// in minutes.
	Samples, LFUFactor, LFUDecay atomic.Int64
	Backlog                      atomic.Int64 // repl-backlog-size: bytes of the journal of changes; 0: none is kept
	// ExportTarget is export-target: the name of the server for which RDB files and changes are written.
	ExportTarget    atomic.Pointer[string]
	DropFieldExpiry atomic.Bool // export-drop-field-expiry
	// Policy is the maxmemory-policy until the cluster has its own; "" is noeviction. It must
	// not change while a server runs.
	Policy string

	Kept Kept // what decides nothing here
}

// LargestBulk is the length of the longest value.
const LargestBulk = resp.MaxBulk

// AutoTarget is the export-target that names no server.
const AutoTarget = "auto"

// New returns Redis's defaults, a larger backlog, and for commands the limit that the log demands.
func New() *Settings {
	s := &Settings{}
	s.Protected.Store(true)
	s.MaxClients.Store(10000)
	s.KeepAlive.Store(300)
	s.MaxBulk.Store(LargestBulk)
	s.MaxCommand.Whole = 16 << 20
	s.MaxQuery.Store(1 << 30)
	s.TrackedKeys.Store(1_000_000)
	s.LatencyTracking.Store(true)
	standard := "50 99 99.9"
	s.Percentiles.Store(&standard)
	s.Samples.Store(5)
	s.LFUFactor.Store(10)
	s.LFUDecay.Store(1)
	s.Backlog.Store(16 << 20)
	target := AutoTarget
	s.ExportTarget.Store(&target)
	output := DefaultOutputLimits
	s.Output.Store(&output)
	return s
}

// CommandLimit is the size that a command may have. It grows once the log takes large
// commands in pieces. The exported fields must not change while it is in use.
type CommandLimit struct {
	Whole, InPieces int64                         // the limit before and after
	TakesPieces     func() (now bool, stays bool) // whether the log does
	grown           atomic.Bool                   // it does, and that stays
}

// Load returns the limit of this moment, in bytes.
func (l *CommandLimit) Load() int64 {
	if l.grown.Load() {
		return l.InPieces
	}
	if l.InPieces <= l.Whole {
		return l.Whole
	}
	now, stays := l.TakesPieces()
	if !now {
		return l.Whole
	}
	l.grown.Store(stays)
	return l.InPieces
}
