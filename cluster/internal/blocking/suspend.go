package blocking

import (
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
)

// HasSuspended reports whether Pick has passed over any waiters. The caller must then call Resume periodically.
func (l *List) HasSuspended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.suspended) > 0
}

// Resume lets the suspended waiters whose leases were renewed run in the next entry, because they may have missed data. It fails
// those whose leases have expired with api.ErrExpired.
func (l *List) Resume() {
	var expired []result
	l.mu.Lock()
	now := lease.Now()
	l.suspended = slices.DeleteFunc(l.suspended, func(w *Waiter) bool {
		if w.state != suspended {
			return true
		}
		switch w.Lease.State(now) {
		case lease.Valid:
			w.state, w.urgent = waiting, true
			l.urgent = append(l.urgent, w)
			l.notify()
		case lease.Expired:
			l.remove(w)
			expired = append(expired, result{w, nil, api.ErrExpired})
		}
		return w.state != suspended
	})
	l.mu.Unlock()
	complete(expired)
}

// available reports whether Pick may take w. It suspends a waiter whose lease is not valid. l.mu must be held.
func (l *List) available(w *Waiter) bool {
	if w.state == waiting && w.Lease != nil && w.Lease.State(lease.Now()) != lease.Valid {
		w.state, l.suspended = suspended, append(l.suspended, w)
	}
	return w.state == waiting
}
