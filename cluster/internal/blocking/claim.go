package blocking

import "time"

// claimInterval is how often the keys of XREADGROUP CLAIM waiters are checked for entries that have
// become idle. It matches Redis's default hz. A check that finds nothing logs nothing.
const claimInterval = 100 * time.Millisecond

// claimPoll tracks the waiters that the passage of time can unblock. It is guarded by List.mu.
type claimPoll struct {
	waiters map[*Waiter]struct{}
	timer   *time.Timer // nil if there are no waiters
}

// watchClaims starts polling for w if it claims idle entries. l.mu must be held.
func (l *List) watchClaims(w *Waiter) {
	if !w.want.Claims {
		return
	}
	c := &l.claimers
	if c.timer == nil {
		c.waiters, c.timer = map[*Waiter]struct{}{}, time.AfterFunc(claimInterval, l.pollClaims)
	}
	c.waiters[w] = struct{}{}
}

// unwatchClaims undoes watchClaims. l.mu must be held.
func (l *List) unwatchClaims(w *Waiter) {
	if !w.want.Claims {
		return
	}
	c := &l.claimers
	if delete(c.waiters, w); len(c.waiters) == 0 {
		c.timer.Stop()
		*c = claimPoll{}
	}
}

func (l *List) pollClaims() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.claimers.timer == nil {
		return
	}
	for w := range l.claimers.waiters {
		for i := range w.nodes {
			l.markReady(w.nodes[i].queue.owner)
		}
	}
	l.notify()
	l.claimers.timer.Reset(claimInterval)
}
