package keyspace

// AccessStats reports how a key was used. version is the key's WriteVersion. ok is false if the
// eviction policy does not track that statistic.
type AccessStats interface {
	Idle(db int, key []byte, version uint64) (seconds int64, ok bool)
	Frequency(db int, key []byte, version uint64) (n int64, ok bool)
}

// An AccessLog receives the accesses that a command's arguments do not reveal. It is node-local and
// has no effect on the state. Its methods must be safe for concurrent use, and must not retain key.
type AccessLog interface {
	// UsedIndirectly reports a key that a command derived from a pattern.
	UsedIndirectly(db int, key []byte)
	// ChangedSilently reports a write that keeps the key's version.
	ChangedSilently(db int, key []byte)
	// Restored reports that the given version of a key was created with the statistics u.
	Restored(db int, key []byte, version uint64, u Usage)
}

// Usage holds the IDLETIME and FREQ options of RESTORE. A negative value means not given.
type Usage struct{ IdleSeconds, Frequency int64 }

// SetAccessLog makes commands report to l, which may be nil.
func (s *Space) SetAccessLog(l AccessLog) { s.accessLog = l }

// WriteVersion returns the version of the last write that affected e, including SWAPDB.
func (v *View) WriteVersion(e Entry) uint64 {
	d := v.data()
	return max(e.Version(), d.base, d.swapVersion)
}

// MarkUsed records an access to a key that is not among the command's arguments.
func (v *View) MarkUsed(key []byte) {
	if l := v.space.accessLog; l != nil {
		l.UsedIndirectly(v.index, key)
	}
}

// SetUsage sets the access statistics of a key that was just written.
func (t *Txn) SetUsage(key []byte, u Usage) {
	l := t.space.accessLog
	if l == nil || u.IdleSeconds < 0 && u.Frequency < 0 {
		return
	}
	if e, ok := t.space.Find(t.index, key); ok {
		l.Restored(t.index, key, t.WriteVersion(e), u)
	}
}
