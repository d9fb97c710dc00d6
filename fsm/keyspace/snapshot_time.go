package keyspace

// Exists says whether a key that Each has shown exists at the log's time now. A snapshot
// also has those that have expired and were not removed yet.
func (s *Snapshot) Exists(it Item, now int64) bool {
	if it.ExpireAt != 0 && it.ExpireAt.byLog(s.ahead) <= now {
		return false
	}
	h, isHash := it.Members.(HashValue)
	return !isHash || h.Count(now) > 0
}

// ByWall returns a deadline as a time of the wall clock, 0 for never.
func (s *Snapshot) ByWall(d Deadline) int64 {
	if d == 0 {
		return 0
	}
	return d.byWall(s.ahead)
}
