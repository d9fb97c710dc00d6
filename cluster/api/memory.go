package api

import (
	"cmp"
	"slices"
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
	// Critical is set if the node is so short of memory that not even a cache may grow.
	Critical bool `json:",omitempty"`
}

// Limits returns the limits that a member's report imposes on a keyspace of the given size.
func (m Memory) Limits(member string, data int64) MemoryLimits {
	l := MemoryLimits{Capacity: data + m.Room, Member: member, WriteRate: m.WriteRate, CacheSize: m.CacheSize, Critical: m.Critical}
	if m.MaxData == 0 { // an older binary does not say what its memory holds
		l.Critical = m.Room < 0
	} else {
		l.Capacity = min(l.Capacity, m.MaxData)
	}
	return l
}

// MemoryLimits is what the members' memory allows the leader to propose.
type MemoryLimits struct {
	// Capacity is the keyspace size above which a member is short of memory.
	Capacity int64
	// Member is the ID of that member, or empty for this node.
	Member string
	// WriteRate is the lowest rate that a member asks for, or 0.
	WriteRate int64
	// CacheSize is the lowest that a member reports, or 0. Critical is set if any member is critical.
	CacheSize int64
	Critical  bool
}

// Combine returns the stricter of each pair of limits. If the capacities are equal, l's member is
// named.
func (l MemoryLimits) Combine(other MemoryLimits) MemoryLimits {
	if other.Capacity < l.Capacity {
		l.Capacity, l.Member = other.Capacity, other.Member
	}
	l.WriteRate, l.CacheSize = LowerLimit(l.WriteRate, other.WriteRate), LowerLimit(l.CacheSize, other.CacheSize)
	l.Critical = l.Critical || other.Critical
	return l
}

// LowerLimit returns the lower of two limits, where 0 means none.
func LowerLimit(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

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
