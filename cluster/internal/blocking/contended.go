package blocking

// Contended reports whether a waiter that would consume data from the key is not in flight.
func (l *List) Contended(db int, key []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.byKey[dbKey{db, string(key)}]
	if s == nil {
		return false
	}
	for q := s.first; q != nil; q = q.newer {
		for at := q.last; at != nil && !q.class.readOnly; at = at.prev { // Pick takes the oldest, so begin with the newest
			if at.w.state == waiting {
				return true
			}
		}
	}
	return false
}
