package api

import (
	"cmp"
	"slices"
	"time"
)

// Memory is what a node reports to its peers about its memory. It is encoded as JSON.
type Memory struct {
	// Room is the number of bytes by which the keyspace may still grow. It is negative if the node
	// is short of memory.
	Room int64
	// WriteRate, if not 0, asks the leader to limit writes to that many bytes per second, because a
	// snapshot is using up the room.
	WriteRate int64 `json:",omitempty"`
	// MaxData is the largest keyspace that the node can hold and load, and CacheSize the size at which
	// a cache must evict. Neither depends on buffers or snapshots. Older binaries report 0.
	MaxData, CacheSize int64 `json:",omitempty"`
	// MaxFootprint is the real memory that the node has for its keyspace, including the overhead that maxmemory does
	// not count. Older binaries report 0.
	MaxFootprint int64 `json:",omitempty"`
	// Search is the memory of the node's search indexes, once they are built. Older binaries report 0.
	Search int64 `json:",omitempty"`
	// Definitions is the memory of the scripts, libraries and search catalog when the sizes above were computed. It is
	// at least 1, because older binaries report 0.
	Definitions int64 `json:",omitempty"`
	// Critical is set if the node is so short of memory that not even a cache may grow.
	Critical bool `json:",omitempty"`
	// Tier is set if the node keeps cold values on disk. The sizes above then include those that are cold now.
	Tier *Tier `json:",omitempty"`
}

// Tier is the part of a Memory that concerns data tiering.
type Tier struct {
	Data, Cold int64 // the size of the node's keyspace, and the part of it that is on disk
	Disk       int64 // the largest keyspace that the node's volume holds
	// Blocked is set if the volume has no space for more cold values.
	Blocked bool `json:",omitempty"`
}

// Limits returns the limits that a member's report imposes on a keyspace of the given size.
func (m Memory) Limits(member string, data int64) MemoryLimits {
	l := MemoryLimits{Capacity: data + m.Room, Member: member, WriteRate: m.WriteRate, CacheSize: m.CacheSize, Critical: m.Critical}
	l.Definitions = m.Definitions
	switch t := m.Tier; {
	case m.MaxData == 0: // an older binary does not say what its memory holds
		l.Critical = m.Room < 0
	case t == nil:
		l.Capacity = min(l.Capacity, m.MaxData)
	default:
		lacks := max(data-t.Data, 0) // a member that is loading or behind will spill these values too
		l.Capacity = min(l.Capacity, m.MaxData+lacks)
		memory := l.Capacity - t.Cold - lacks
		l.CacheSize = min(m.CacheSize+lacks, t.Disk/100*cachePercentOfDisk)
		l.ByDisk, l.Capacity = t.Disk < l.Capacity, min(l.Capacity, t.Disk)
		l.Cold, l.Spill = max(l.Capacity-max(memory, 1), 0), t.Disk-l.Capacity
		if spare := m.Room - (m.MaxData-t.Cold)/thawMarginDivisor; t.Blocked && t.Cold > max(spare, 0) {
			l.Thaw = max(spare, 1)
		}
	}
	return l
}

// When a member's disk is full, values that writes load back into memory cannot go cold again. Such loads must leave
// 1/thawMarginDivisor of the member's memory for data free.
const thawMarginDivisor = 8

// cachePercentOfDisk is how much of Tier.Disk a cache fills before it evicts.
const cachePercentOfDisk = 95

// MemoryLimits is what the members' memory allows the leader to propose.
type MemoryLimits struct {
	// Capacity is the keyspace size above which a member is short of memory.
	Capacity int64
	// Member is the ID of that member, or empty for this node. ByDisk is set if it is short of disk space instead.
	Member string
	ByDisk bool
	// With data tiering, the member with the least memory holds Capacity minus Cold there, and Capacity can rise by
	// Spill as more values go cold.
	Cold, Spill int64
	// Thaw limits the bytes of cold values that writes may load back into memory while a member's Tier is Blocked. 0
	// means no limit.
	Thaw int64
	// Definitions is the lowest Memory.Definitions, or 0 if no member has reported any.
	Definitions int64
	// WriteRate is the lowest rate that a member asks for, or 0.
	WriteRate int64
	// CacheSize is the lowest that a member reports, or 0. Critical is set if any member is critical.
	CacheSize int64
	Critical  bool
}

// Combine returns the stricter of each pair of limits. If the capacities are equal, l's member is
// named.
func (l MemoryLimits) Combine(other MemoryLimits) MemoryLimits {
	memory, final := min(l.Capacity-l.Cold, other.Capacity-other.Cold), min(l.Capacity+l.Spill, other.Capacity+other.Spill)
	if other.Capacity < l.Capacity {
		l.Capacity, l.Member, l.ByDisk = other.Capacity, other.Member, other.ByDisk
	}
	l.Cold, l.Spill = l.Capacity-memory, final-l.Capacity
	l.WriteRate, l.CacheSize = LowerLimit(l.WriteRate, other.WriteRate), LowerLimit(l.CacheSize, other.CacheSize)
	l.Critical, l.Thaw = l.Critical || other.Critical, LowerLimit(l.Thaw, other.Thaw)
	l.Definitions = LowerLimit(l.Definitions, other.Definitions)
	return l
}

// WithDefinitions lowers the limits by the growth of the scripts, libraries and search catalog since the members
// reported. size is the memory that those definitions take now.
func (l MemoryLimits) WithDefinitions(size int64) MemoryLimits {
	if grown := size - l.Definitions; grown > 0 && l.Definitions != 0 {
		l.Capacity = max(l.Capacity-grown, l.Cold+1)
		l.CacheSize = min(max(l.CacheSize-grown, 1), l.CacheSize)
	}
	l.Definitions = size
	return l
}

// LowerLimit returns the lower of two limits, where 0 means none.
func LowerLimit(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// VoterGrace is how long a voter that is down keeps limiting the size of the data.
const VoterGrace = time.Hour

// MemberCapacity is the part of a member's Memory that outlasts its process. It is stored and exchanged as JSON.
type MemberCapacity struct {
	Footprint int64 // see Memory.MaxFootprint
	// MaxData and CacheSize are set without data tiering, and Disk is set with it. See Memory and Tier.
	MaxData, CacheSize, Disk int64 `json:",omitempty"`
	// Used is the footprint of the member's keyspace with no value cold, or 0 from older binaries.
	Used int64 `json:",omitempty"`
	// Search is the memory of the member's search indexes.
	Search int64 `json:",omitempty"`
	// Definitions is the member's Memory.Definitions when Footprint was computed.
	Definitions int64 `json:",omitempty"`
	// Outgrown is set if the cluster's data was already too large for the member when it last responded.
	Outgrown bool `json:",omitempty"`
	// Down is how long the member has been observed not to respond, up to VoterGrace.
	Down time.Duration `json:",omitempty"`
}

// A DownVoter describes the limit that a voter imposes while it does not respond.
type DownVoter struct {
	ID       string `json:"id"`
	Capacity int64  `json:"capacity_bytes"` // the largest keyspace that it can load
	// Smaller is set if the voter's capacity is clearly below that of the reporting node.
	Smaller bool `json:"smaller,omitempty"`
	// CountsFor is how much longer Capacity limits the cluster's data, in seconds, or 0 if it no longer does.
	CountsFor float64 `json:"counts_for_seconds"`
}

// MemoryUsage estimates what holds a node's memory, in bytes.
type MemoryUsage struct {
	Data          int64 `json:"data"`          // copies count in full
	Overhead      int64 `json:"data_overhead"` // what the data takes beyond the size that maxmemory counts
	Scripts       int64 `json:"scripts"`
	Clients       int64 `json:"client_buffers"` // including stacks
	Snapshots     int64 `json:"snapshots"`      // old data kept for snapshots, backups and exports
	Backlog       int64 `json:"backlog"`
	Search        int64 `json:"search_indexes,omitempty"`
	Fragmentation int64 `json:"fragmentation"`
	Other         int64 `json:"other"` // running commands, log entries, stored replies and Go's runtime
}

// A MemoryHolder is one field of a MemoryUsage, under its JSON name.
type MemoryHolder struct {
	Name  string
	Bytes int64
}

// Holders returns the fields of u, largest first.
func (u MemoryUsage) Holders() []MemoryHolder {
	all := []MemoryHolder{
		{"data", u.Data}, {"data_overhead", u.Overhead}, {"scripts", u.Scripts}, {"client_buffers", u.Clients},
		{"snapshots", u.Snapshots}, {"backlog", u.Backlog}, {"fragmentation", u.Fragmentation}, {"other", u.Other},
	}
	if u.Search > 0 {
		all = append(all, MemoryHolder{"search_indexes", u.Search})
	}
	slices.SortStableFunc(all, func(a, b MemoryHolder) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return all
}
