package cluster

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/snapshot"
)

// Memory connects a node's memory budget to the cluster.
type Memory struct {
	peers *peer.Monitor
	stats *snapshot.Stats
}

// Report sets what this node reports to its peers about its memory.
func (m Memory) Report(own api.Memory) { m.peers.ReportMemory(own) }

// Limits returns the limits that the other voters' memory imposes on writes.
func (m Memory) Limits() api.MemoryLimits { return m.peers.MemoryLimits() }

// WritingSnapshot reports whether this node is writing a snapshot.
func (m Memory) WritingSnapshot() bool { return m.stats.Writing.Load() > 0 }
