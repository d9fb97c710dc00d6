package entry

// Limits bounds the cost of one entry. The leader logs it with the entry, so every replica stops at
// the same command. The zero value means no limit, and is used in cluster versions below
// feature.Budgets.
type Limits struct {
	// Steps is the work limit, in units of about 10 ns. Once it is reached, the entry starts no
	// more commands.
	Steps int64
	// MaxMemory is the leader's maxmemory, or 0. If it is set, the keys that the entry lists for
	// eviction are evicted only while the keyspace exceeds the limit.
	MaxMemory int64
	// Threshold is the keyspace size above which commands that need memory are not started. It
	// equals MaxMemory, except while the keyspace is shrinking to a lowered limit.
	Threshold int64
	// Capacity is the keyspace size that every voter has memory for, or 0 if that is far off. It has no
	// effect without MaxMemory, and is not encoded below feature.Capacity.
	Capacity int64
	// Cold is the part of Capacity that even the voter with the least memory keeps on disk. It is not encoded below
	// feature.ColdValues.
	Cold int64
	// Thaw, if not 0, limits the size of the values that the entry's writes may bring back into memory, because a voter has no
	// disk space to spill them again. It is not encoded below feature.ReservedMemory.
	Thaw int64
	// Definitions is the memory that Capacity already sets aside for scripts, libraries and the search catalog.
	// Whatever they use beyond this amount counts against Capacity. It is not encoded below feature.ReservedMemory.
	Definitions int64
	// Overdrawn is set if the keyspace has grown too far beyond Capacity. Writes that normally may add data to a full
	// keyspace, such as XREADGROUP, are then refused too. It has no effect below feature.ReservedMemory.
	Overdrawn bool
	// Evicts reports whether the eviction policy allows a later entry to free memory.
	Evicts bool
	// Overlaps reports whether earlier entries were in flight when the leader chose the keys to evict.
	// It must be false below feature.Overlap.
	Overlaps bool
}

// Cut is the position at which an entry's budget ran out. The zero value means that the whole
// entry was applied. Positions refer to the batch that was passed to the Machine: they differ
// between nodes, because only the proposer's batch includes reads.
type Cut struct {
	Set bool
	// Proposal and Command locate the first command that was not applied.
	Proposal, Command int
}

// Defers reports whether proposal i of b must be proposed again, and how many of its commands
// were applied. System proposals are never deferred.
func (c Cut) Defers(b *Batch, i int) (applied int, deferred bool) {
	switch {
	case !c.Set || i < c.Proposal || b.Proposals[i].System:
		return 0, false
	case i == c.Proposal:
		return c.Command, true
	}
	return 0, true
}
