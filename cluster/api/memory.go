package api

// Memory is what a node reports to its peers about its memory. It is encoded as JSON.
type Memory struct {
	// Room is the number of bytes by which the keyspace may still grow. It is negative if the node
	// is short of memory.
	Room int64
	// WriteRate, if not 0, asks the leader to limit writes to that many bytes per second, because a
	// snapshot is using up the room.
	WriteRate int64 `json:",omitempty"`
}

// MemoryLimits is what the members' memory allows the leader to propose.
type MemoryLimits struct {
	// Capacity is the keyspace size above which a member is short of memory.
	Capacity int64
	// Member is the ID of that member, or empty for this node.
	Member string
	// WriteRate is the lowest rate that a member asks for, or 0.
	WriteRate int64
}

// Combine returns the stricter of each pair of limits. If the capacities are equal, l's member is
// named.
func (l MemoryLimits) Combine(other MemoryLimits) MemoryLimits {
	if other.Capacity < l.Capacity {
		l.Capacity, l.Member = other.Capacity, other.Member
	}
	if other.WriteRate > 0 && (l.WriteRate == 0 || other.WriteRate < l.WriteRate) {
		l.WriteRate = other.WriteRate
	}
	return l
}
