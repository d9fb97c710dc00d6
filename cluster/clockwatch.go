package cluster

import (
	"context"
	"encoding/binary"
	"maps"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/transport"
)

// A machine's clock may be wrong, by a second or by a day, and the leader's clock sets
// the time for all replicas. So each node regularly asks the other voters for their
// clocks. If its own differs from most of them, it uses theirs, logs a warning, and lets
// another node lead.

const (
	clockPause = 5 * time.Second // between two rounds of questions

	// kindClock is the call that asks for a node's clock. Its number is outside the range
	// of the other kinds, and is also part of the wire format.
	kindClock transport.Kind = 100
)

// clockWatch compares this machine's clock with the other voters'.
type clockWatch struct {
	*core
	clock      *clock.Clock
	leadership *leadership
	peers      *peers
	transfers  *transfers
}

// answer returns this machine's own clock, in Unix microseconds.
func (w *clockWatch) answer([]byte) []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(w.clock.Own().UnixMicro()))
}

// askClocks asks the other voters for their clocks. It returns once all have answered, or
// enough of them to know that this node's clock is right.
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

// askClock asks one voter. Its clock was read at some moment between the question and the
// answer.
func (w *clockWatch) askClock(id string) {
	ctx, cancel := context.WithTimeout(w.ctx, roundWait)
	defer cancel()
	sent := w.clock.Elapsed()
	answer, err := w.trans.Call(ctx, id, kindClock, nil)
	if got := w.clock.Elapsed(); err == nil && len(answer) == 8 {
		w.clock.Hear(id, time.UnixMicro(int64(binary.LittleEndian.Uint64(answer))), sent, got)
	}
}

// watch asks the others regularly. If this node's clock differs from most of theirs, it
// logs a warning once. If this node's clock is the wrong one, it lets another node lead.
// If none can, it leads itself and uses their clocks.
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

// yield hands leadership to a voter whose clock is right, if one answers.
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
