package write

import (
	"context"
	"errors"
)

var errHeld = errors.New("writes are already held")

// hold is a request to propose nothing for a while.
type hold struct {
	began chan struct{} // closed by Run
	ended <-chan struct{}
}

// Hold keeps proposals queued until ctx is done, so ctx must have a short deadline. It returns once the
// entries in flight have outcomes. Holds cannot overlap, and an entry may be proposed between any two.
func (p *Proposer) Hold(ctx context.Context) error {
	h := &hold{began: make(chan struct{}), ended: ctx.Done()}
	if !p.hold.CompareAndSwap(nil, h) {
		return errHeld
	}
	select {
	case p.tickC <- struct{}{}:
	default:
	}
	p.Outbox.linger.Hurry()
	p.Outbox.blockedLinger.Hurry()
	select {
	case <-h.began:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitHold blocks Run for the duration of the requested hold, if any.
func (p *Proposer) awaitHold() {
	if h := p.hold.Load(); h != nil {
		p.awaitOverlapping()
		close(h.began)
		<-h.ended
		p.hold.Store(nil)
	}
}
