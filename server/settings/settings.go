// Package settings holds the values that CONFIG SET changes at run time, with Redis's names and
// units. It knows nothing about commands or about the code that uses the values.
package settings

import (
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Settings holds one node's settings. Unless noted, fields are safe for concurrent use.
type Settings struct {
	Protected  atomic.Bool // protected-mode: without a password, serve only local clients
	MaxClients atomic.Int64
	Timeout    atomic.Int64 // client idle timeout in seconds; 0 disables it
	KeepAlive  atomic.Int64 // TCP keepalive interval in seconds; 0 disables it
	MaxBulk    atomic.Int64 // proto-max-bulk-len, in bytes
	MaxCommand CommandLimit // size limit of a command or transaction
	MaxMemory  atomic.Int64 // effective keyspace size limit in bytes; 0 means unlimited
	MaxQuery   atomic.Int64 // client-query-buffer-limit, in bytes
	Output     atomic.Pointer[OutputLimits]
	// TrackedKeys is tracking-table-max-keys, the limit on keys tracked for client-side caching; 0
	// means unlimited.
	TrackedKeys     atomic.Int64
	LatencyTracking atomic.Bool // latency-tracking: report per-command latency in INFO and LATENCY
	// Percentiles is latency-tracking-info-percentiles, a space-separated list.
	Percentiles atomic.Pointer[string]
	MinReplicas atomic.Int64 // min-replicas-to-write; cannot exceed the replicas that a quorum write reaches
	// Eviction tuning: maxmemory-samples, lfu-log-factor and lfu-decay-time (minutes).
	Samples, LFUFactor, LFUDecay atomic.Int64
	Backlog                      atomic.Int64 // repl-backlog-size, in bytes; 0 disables the backlog
	// ExportTarget is export-target, the server version that RDB files and replication streams are
	// written for.
	ExportTarget    atomic.Pointer[string]
	DropFieldExpiry atomic.Bool // export-drop-field-expiry
	// Policy is the maxmemory-policy used until the cluster sets one; "" means noeviction. It must
	// not change while the server runs.
	Policy string

	Inert InertValues // settings with no effect
}

// LargestBulk is the maximum length of a value.
const LargestBulk = resp.MaxBulk

// AutoTarget is the value of export-target that detects each replica's server version
// automatically.
const AutoTarget = "auto"

// New returns Redis's defaults, except for a larger backlog and the command size limit imposed by
// the log.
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

// Mirror returns the field that holds the effective value of a cluster-wide setting, or nil if there
// is none. The field holds this node's own value until the cluster has one.
func (s *Settings) Mirror(name string) *atomic.Int64 {
	switch name {
	case system.MaxMemory:
		return &s.MaxMemory
	case system.MaxMemorySamples:
		return &s.Samples
	case system.LFUDecayTime:
		return &s.LFUDecay
	case system.LFULogFactor:
		return &s.LFUFactor
	}
	return nil
}

// Adopt copies the values that the cluster has set into their mirrors.
func (s *Settings) Adopt(state *system.State) {
	for _, v := range state.Overrides() {
		if field := s.Mirror(v.Name); field != nil {
			field.Store(v.N)
		}
	}
}

// CommandLimit is the maximum size of a command. It rises once the cluster can split large commands
// into chunks. The exported fields must not change after first use.
type CommandLimit struct {
	Whole, Chunked int64                         // the limit without and with chunking
	Chunking       func() (now bool, stays bool) // reports whether chunking is enabled, and whether permanently
	raised         atomic.Bool                   // caches that chunking is permanently enabled
}

// Load returns the current limit in bytes.
func (l *CommandLimit) Load() int64 {
	if l.raised.Load() {
		return l.Chunked
	}
	if l.Chunked <= l.Whole {
		return l.Whole
	}
	now, stays := l.Chunking()
	if !now {
		return l.Whole
	}
	l.raised.Store(stays)
	return l.Chunked
}
