package search

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
)

// stallPoll is how often a query checks whether Apply waits for its view. It is canceled if Apply does so twice in a row.
const stallPoll = 50 * time.Millisecond

const errStallsApply resp.Error = "TRYAGAIN The query was canceled because writes were waiting for it; narrow it if this recurs"

// yieldToApply returns a context that ends once v has held up Apply for a while. Call stop before closing v.
func yieldToApply(ctx context.Context, v *fsm.PinnedState) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(stallPoll, func() { // most queries end before they need a goroutine
		ticker := time.NewTicker(stallPoll)
		defer ticker.Stop()
		for stalled := v.StallsApply(); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			before := stalled
			if stalled = v.StallsApply(); stalled && before {
				cancel(errStallsApply)
			}
		}
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// writeGuarded writes a reply, unless the node has no memory for it.
func writeGuarded(m *fsm.Machine, w *resp.Writer, reply Reply) error {
	meter, mark := m.NewMeter(), w.Mark()
	defer meter.Finish()
	w.SetGuard(meter)
	defer w.SetGuard(nil)
	err := reply(w)
	if w.Refused() {
		w.Truncate(mark)
		return resp.ErrWorkingMemory
	}
	return err
}
