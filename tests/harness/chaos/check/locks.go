package check

import (
	"cmp"
	"fmt"
	"slices"
)

// hold is one client's tenure of a lock.
type hold struct {
	lock        *Op
	extended    *Op  // the last successful Extend
	extending   bool // an Extend has an unknown outcome
	unlock      *Op
	from, until int64 // the lock was definitely held during this interval
}

// checkLocks checks expiring locks with fencing tokens:
//
//   - Fencing tokens are unique and increase over time.
//   - Two clients never hold a lock that has definitely not expired at the same time.
//   - A client that definitely still holds its lock can extend and release it.
//   - No client is refused while the lock is definitely free.
func checkLocks(s *subhistory) DeliveryReport {
	byLock := map[string][]*hold{}
	byToken := map[string]*hold{}
	refused := 0
	for i := range s.ops {
		op := &s.ops[i]
		switch op.Kind {
		case Lock:
			if op.Outcome == Failed || op.Outcome == OK && op.Result.Nil {
				continue
			}
			h := &hold{lock: op, from: op.Return, until: op.Call + s.bounds.shortest(op.TTL)}
			byLock[op.Key] = append(byLock[op.Key], h)
			byToken[op.Arg] = h
		case Extend, Unlock:
			if h := byToken[op.Arg]; h != nil && op.Outcome != Failed {
				s.use(h, op)
			}
		}
	}
	held := 0
	for _, key := range sortedKeys(byLock) {
		sure := slices.DeleteFunc(slices.Clone(byLock[key]), func(h *hold) bool { return h.lock.Outcome != OK })
		s.fences(sure)
		s.exclusive(sure)
		held += len(sure)
	}
	for i := range s.ops {
		if op := &s.ops[i]; op.Kind == Lock && op.Outcome == OK && op.Result.Nil {
			s.checkRefusal(op, byLock[op.Key])
			refused++
		}
	}
	return s.report("%d holders, %d refusals", held, refused)
}

// use records that a holder extends or releases its lock.
func (s *subhistory) use(h *hold, op *Op) {
	if op.Outcome == OK && op.Result.Int == 0 && h.lock.Outcome == OK && op.Return < h.until {
		s.addAnomaly("lock lost", op.Key, "it had not expired", h.lock, h.extended, op)
	}
	switch {
	case op.Kind == Unlock:
		h.unlock, h.until = op, min(h.until, op.Call)
	case op.Outcome == Unknown:
		h.extending = true
	case op.Result.Int == 1:
		h.extended, h.until = op, max(h.until, op.Call+s.bounds.shortest(op.TTL))
	}
}

// last returns the latest time at which the client may have held the lock.
func (s *subhistory) last(h *hold) int64 {
	switch {
	case h.unlock != nil && h.unlock.Outcome == OK:
		return h.unlock.Return
	case h.lock.Outcome == Unknown || h.extending:
		return forever
	case h.extended != nil:
		return h.extended.Return + s.bounds.longest(h.extended.TTL)
	}
	return h.lock.Return + s.bounds.longest(h.lock.TTL)
}

// fences checks a lock's fencing tokens.
func (s *subhistory) fences(holds []*hold) {
	byNumber := slices.Clone(holds)
	slices.SortStableFunc(byNumber, func(a, b *hold) int { return cmp.Compare(a.lock.Result.Int, b.lock.Result.Int) })
	var latest *Op // the latest call among the holds with lower tokens
	for i, h := range byNumber {
		if i > 0 && byNumber[i-1].lock.Result.Int == h.lock.Result.Int {
			s.addAnomaly("same number", h.lock.Key, fmt.Sprintf("two holders have fencing token %d", h.lock.Result.Int), byNumber[i-1].lock, h.lock)
		} else if latest != nil && h.lock.Return < latest.Call {
			s.addAnomaly("number went back", h.lock.Key, "a later holder has a lower fencing token", h.lock, latest)
		}
		if latest == nil || h.lock.Call > latest.Call {
			latest = h.lock
		}
	}
}

// exclusive looks for two clients that had a lock at the same time.
func (s *subhistory) exclusive(holds []*hold) {
	slices.SortStableFunc(holds, func(a, b *hold) int { return cmp.Compare(a.from, b.from) })
	var longest *hold
	for _, h := range holds {
		if h.until <= h.from {
			continue
		}
		if longest != nil && h.from < longest.until {
			s.addAnomaly("two holders", h.lock.Key, fmt.Sprintf("both held the lock at %s", seconds(h.from)), longest.lock, longest.extended, longest.unlock, h.lock)
		}
		if longest == nil || h.until > longest.until {
			longest = h
		}
	}
}

// checkRefusal checks that another client may have held the lock that op was refused.
func (s *subhistory) checkRefusal(op *Op, holds []*hold) {
	if !slices.ContainsFunc(holds, func(h *hold) bool { return h.lock.Call <= op.Return && s.last(h) >= op.Call }) {
		s.addAnomaly("refused", op.Key, "the lock was free", op)
	}
}
