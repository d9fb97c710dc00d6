package eviction

// A full keyspace may still grow by 1/overdraftDivisor of the memory for data, and by at least minOverdraft bytes.
const overdraftDivisor, minOverdraft = 16, 1 << 20

// An overdraft tracks how much a keyspace has grown since it exceeded its capacity. A full node still accepts writes
// such as XREADGROUP, which add data, because consumers need them to drain a queue. These writes are refused only if
// both the excess over the capacity and the growth are too large. The excess alone is not enough, because the capacity
// can fall without any write: a member may restart with a lower limit, or use more memory for scripts.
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

// exhausted reports whether the overdraft is used up, which sets Budget.Overdrawn in the next entry. Each new term
// measures the growth from the current size, so repeated elections allow more and more growth. While a member is
// critically short of memory, a term therefore allows only minOverdraft.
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
