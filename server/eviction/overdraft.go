package eviction

// A full keyspace may still grow by 1/overdraftDivisor of the memory for data, and by at least minOverdraft bytes.
const overdraftDivisor, minOverdraft = 16, 1 << 20

// An overdraft follows the growth of a keyspace that exceeds its capacity. Writes such as XREADGROUP cause that growth, and
// a queue needs them to drain. The excess alone is no reason to refuse them, because the capacity can fall: a member may
// restart with a lower limit, or use more memory for scripts.
type overdraft struct {
	lowest int64  // the lowest size since the keyspace has exceeded its capacity, or 0
	term   uint64 // in which lowest was recorded
}

// keyspaceLevel describes the keyspace before an entry. Sizes are in bytes.
type keyspaceLevel struct {
	size, capacity int64
	cold           int64 // the part of capacity that is on disk
	critical       bool  // see api.MemoryLimits
	term           uint64
}

// exhausted returns Budget.Overdrawn for the next entry. Every change of leader allows further growth, so the growth is
// limited to minOverdraft while a member is critically short of memory.
func (o *overdraft) exhausted(k keyspaceLevel) bool {
	if k.size <= k.capacity {
		*o = overdraft{}
		return false
	}
	if o.lowest == 0 || k.size < o.lowest || k.term != o.term {
		*o = overdraft{k.size, k.term}
	}
	allowed := max((k.capacity-k.cold)/overdraftDivisor, minOverdraft)
	if k.size-k.capacity <= allowed {
		return false
	}
	if k.critical {
		allowed = minOverdraft
	}
	return k.size-o.lowest > allowed
}
