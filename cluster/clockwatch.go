package cluster

import (
	"context"
	"encoding/binary"
	"maps"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	clockPause = 5 * time.Second

	// kindClock requests a node's wall clock. It is numbered apart from the other kinds.
	kindClock transport.Kind = 100
)

// clockMonitor compares the local wall clock with those of the other voters. The leader's clock
// sets the time for all replicas, so a node that disagrees with the majority uses their time, logs
// a warning and gives up leadership.
type clockWatch struct {
	*core
	clock      *clock.Clock
	leadership *leadership
	peers      *peers
	transfers  *transfers
}

// handleClock returns the local wall clock in Unix microseconds.
func (w *clockWatch) answer([]byte) []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(w.clock.Own().UnixMicro()))
}

// sampleClocks queries the other voters' clocks. It returns when all have responded, or enough of
// them to confirm the local clock.
func (w *clockWatch) askClocks() {
	others := w.otherVoters()
	answers := make(chan struct{}, len(others))
	for _, id := range others {
		w.wg.Go(func() {
			w.askClock(id)
			answers <- struct{}{}
		})
	}
	for range others {
		if <-answers; w.clock.Count(others) {
			return
		}
	}
}

// sampleClock queries one voter, whose reading lies somewhere between request and response.
func (w *clockWatch) askClock(id string) {
	ctx, cancel := context.WithTimeout(w.ctx, roundWait)
	defer cancel()
	sent := w.clock.Elapsed()
	answer, err := w.trans.Call(ctx, id, kindClock, nil)
	if got := w.clock.Elapsed(); err == nil && len(answer) == 8 {
		w.clock.Hear(id, time.UnixMicro(int64(binary.LittleEndian.Uint64(answer))), sent, got)
	}
}

// run samples the clocks periodically and warns once per disagreement. A leader with a wrong clock
// transfers leadership; if no voter can take over, it stays leader and uses the majority's time.
func (w *clockWatch) watch() {
	told := false
	for ; w.ctx.Err() == nil; pause(w.ctx, clockPause) {
		w.askClocks()
		ahead, counts := w.clock.Compare()
		if ahead != 0 && !told {
			w.log.Warn("this machine's clock differs from those of most other members: correct the one that is wrong, and keep all synchronised (NTP)", "ahead-by", ahead)
		} else if ahead == 0 && told {
			w.log.Info("this machine's clock agrees with the other members' again")
		}
		told = ahead != 0
		if _, leads := w.leadership.serving(); leads && !counts {
			w.yield()
		}
	}
}

// yield transfers leadership to a responsive voter with a correct clock, if there is one.
func (w *clockWatch) yield() {
	ctx, cancel := context.WithTimeout(w.ctx, adminWait)
	defer cancel()
	voters := w.peers.askVoters(ctx)
	maps.DeleteFunc(voters, func(id string, p progress) bool { return p.Short || !w.clock.IsRight(id) })
	id, _ := fittestOf(voters)
	if id == "" {
		return
	}
	if err := w.transfers.to(ctx, id); err != nil {
		w.log.Debug("leadership not handed over", "to", id, "error", err)
	}
}
