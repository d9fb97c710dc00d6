package blocking

// Contended reports whether the key has a waiter that would consume its data and is still waiting, as opposed to being
// in flight or suspended.
func (l *List) Contended(db int, key []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.byKey[dbKey{db, string(key)}]
	if s == nil {
		return false
	}
	for q := s.first; q != nil; q = q.newer {
		// Search from the newest waiter, because Pick takes the oldest ones, so those are likely to be in flight.
		for at := q.last; at != nil && !q.class.readOnly; at = at.prev {
			if at.w.state == waiting {
				return true
			}
		}
	}
	return false
}
