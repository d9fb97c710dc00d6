package check

import (
	"cmp"
	"fmt"
	"slices"
)

// hold is a client's time with a lock.
type hold struct {
	lock        *Op
	extended    *Op  // the last time that it certainly was
	extending   bool // an Extend has an unknown outcome
	unlock      *Op
	from, until int64 // it certainly had the lock during this time
}

// checkLocks checks locks that expire, whose holders get fencing numbers:
//
//   - No two holders get the same number, and a later one gets a higher one.
//   - Two clients never have a lock at the same time, as far as it certainly has not expired.
//   - A client that certainly still has its lock can extend and release it.
//   - No client is refused while nobody can have the lock.
func checkLocks(s *scene) DeliveryReport {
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
			s.refusedForNothing(op, byLock[op.Key])
			refused++
		}
	}
	return s.report("%d holders, %d refusals", held, refused)
}

// use notes that a holder extends or releases its lock.
func (s *scene) use(h *hold, op *Op) {
	if op.Outcome == OK && op.Result.Int == 0 && h.lock.Outcome == OK && op.Return < h.until {
		s.find("lock lost", op.Key, "it had not expired", h.lock, h.extended, op)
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

// last is when the client may have had the lock for the last time.
func (s *scene) last(h *hold) int64 {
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

// fences checks the fencing numbers of a lock.
func (s *scene) fences(holds []*hold) {
	byNumber := slices.Clone(holds)
	slices.SortStableFunc(byNumber, func(a, b *hold) int { return cmp.Compare(a.lock.Result.Int, b.lock.Result.Int) })
	var latest *Op // of those with lower numbers, the one that was called last
	for i, h := range byNumber {
		if i > 0 && byNumber[i-1].lock.Result.Int == h.lock.Result.Int {
			s.find("same number", h.lock.Key, fmt.Sprintf("two holders have the number %d", h.lock.Result.Int), byNumber[i-1].lock, h.lock)
		} else if latest != nil && h.lock.Return < latest.Call {
			s.find("number went back", h.lock.Key, "a later holder has a lower number", h.lock, latest)
		}
		if latest == nil || h.lock.Call > latest.Call {
			latest = h.lock
		}
	}
}

// exclusive looks for two clients that had a lock at the same time.
func (s *scene) exclusive(holds []*hold) {
	slices.SortStableFunc(holds, func(a, b *hold) int { return cmp.Compare(a.from, b.from) })
	var longest *hold
	for _, h := range holds {
		if h.until <= h.from {
			continue
		}
		if longest != nil && h.from < longest.until {
			s.find("two holders", h.lock.Key, fmt.Sprintf("both had it at %s", seconds(h.from)), longest.lock, longest.extended, longest.unlock, h.lock)
		}
		if longest == nil || h.until > longest.until {
			longest = h
		}
	}
}

// refusedForNothing checks a client that did not get a lock.
func (s *scene) refusedForNothing(op *Op, holds []*hold) {
	if !slices.ContainsFunc(holds, func(h *hold) bool { return h.lock.Call <= op.Return && s.last(h) >= op.Call }) {
		s.find("refused", op.Key, "nobody had the lock", op)
	}
}
