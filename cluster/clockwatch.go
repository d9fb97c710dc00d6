package cluster

import (
	"context"
	"encoding/binary"
	"log/slog"
	"maps"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/transport"
)

const clockCheckInterval = 5 * time.Second

// clockMonitor compares the local wall clock with those of the other voters. The leader's clock
// sets the time for all replicas, so a node that disagrees with the majority uses their time, logs
// a warning and gives up leadership.
type clockMonitor struct {
	state *core
	tasks *taskGroup
	log   *slog.Logger
	trans *transport.Transport

	clock      *clock.Clock
	leadership *tracker
	peers      *peers
	transferer *transferer
}

// handleClock returns the local wall clock in Unix microseconds.
func (w *clockMonitor) handleClock([]byte) []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(w.clock.Own().UnixMicro()))
}

// sampleClocks queries the other voters' clocks. It returns when all have responded, or enough of
// them to confirm the local clock.
func (w *clockMonitor) sampleClocks() {
	others := w.state.otherVoters()
	answers := make(chan struct{}, len(others))
	for _, id := range others {
		w.tasks.Go(func() {
			w.sampleClock(id)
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
func (w *clockMonitor) sampleClock(id string) {
	ctx, cancel := context.WithTimeout(w.tasks.ctx, roundTimeout)
	defer cancel()
	sent := w.clock.Elapsed()
	answer, err := w.trans.Call(ctx, id, kindClock, nil)
	if got := w.clock.Elapsed(); err == nil && len(answer) == 8 {
		w.clock.Hear(id, time.UnixMicro(int64(binary.LittleEndian.Uint64(answer))), sent, got)
	}
}

// run samples the clocks periodically and warns once per disagreement. A leader with a wrong clock
// transfers leadership; if no voter can take over, it stays leader and uses the majority's time.
func (w *clockMonitor) run() {
	warned := false
	for ; w.tasks.ctx.Err() == nil; sleep(w.tasks.ctx, clockCheckInterval) {
		w.sampleClocks()
		ahead, counts := w.clock.Compare()
		if ahead != 0 && !warned {
			w.log.Warn("this machine's clock differs from those of most other members: correct the one that is wrong, and keep all synchronised (NTP)", "ahead-by", ahead)
		} else if ahead == 0 && warned {
			w.log.Info("this machine's clock agrees with the other members' again")
		}
		warned = ahead != 0
		if _, leads := w.leadership.serving(); leads && !counts {
			w.yield()
		}
	}
}

// yield transfers leadership to a responsive voter with a correct clock, if there is one.
func (w *clockMonitor) yield() {
	ctx, cancel := context.WithTimeout(w.tasks.ctx, adminTimeout)
	defer cancel()
	voters := w.peers.pollVoters(ctx)
	maps.DeleteFunc(voters, func(id string, p progress) bool { return p.Short || !w.clock.IsRight(id) })
	id, _ := pickSuccessor(voters)
	if id == "" {
		return
	}
	if err := w.transferer.transferTo(ctx, id); err != nil {
		w.log.Debug("leadership not handed over", "to", id, "error", err)
	}
}
