package failover

import (
	"context"
	"encoding/binary"
	"log/slog"
	"maps"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
)

const clockCheckInterval = 5 * time.Second

// ClockMonitor compares the local wall clock with those of the other voters. The leader's clock
// sets the time for all replicas, so a node that disagrees with the majority uses their time, logs
// a warning and gives up leadership.
type ClockMonitor struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger
	Trans *transport.Transport

	Clock      *clock.Clock
	Leadership Leadership
	Peers      Peers
	Transferer Transferer
}

// HandleClock returns the local wall clock in Unix microseconds.
func (w *ClockMonitor) HandleClock([]byte) []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(w.Clock.Own().UnixMicro()))
}

// SampleClocks queries the other voters' clocks. It returns when all have responded, or enough of
// them to confirm the local clock.
func (w *ClockMonitor) SampleClocks() {
	others := w.State.OtherVoters()
	answers := make(chan struct{}, len(others))
	for _, id := range others {
		w.Tasks.Go(func() {
			w.sampleClock(id)
			answers <- struct{}{}
		})
	}
	for range others {
		if <-answers; w.Clock.Count(others) {
			return
		}
	}
}

// sampleClock queries one voter, whose reading lies somewhere between request and response.
func (w *ClockMonitor) sampleClock(id string) {
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	sent := w.Clock.Elapsed()
	answer, err := w.Trans.Call(ctx, id, rpc.KindClock, nil)
	if got := w.Clock.Elapsed(); err == nil && len(answer) == 8 {
		w.Clock.Hear(id, time.UnixMicro(int64(binary.LittleEndian.Uint64(answer))), sent, got)
	}
}

// Run samples the clocks periodically and warns once per disagreement. A leader with a wrong clock
// transfers leadership; if no voter can take over, it stays leader and uses the majority's time.
func (w *ClockMonitor) Run() {
	warned := false
	for ; w.Tasks.Ctx.Err() == nil; task.Sleep(w.Tasks.Ctx, clockCheckInterval) {
		w.SampleClocks()
		ahead, counts := w.Clock.Compare()
		if ahead != 0 && !warned {
			w.Log.Warn("this machine's clock differs from those of most other members: correct the one that is wrong, and keep all synchronised (NTP)", "ahead-by", ahead)
		} else if ahead == 0 && warned {
			w.Log.Info("this machine's clock agrees with the other members' again")
		}
		warned = ahead != 0
		if _, leads := w.Leadership.Serving(); leads && !counts {
			w.yield()
		}
	}
}

// yield transfers leadership to a responsive voter with a correct clock, if there is one.
func (w *ClockMonitor) yield() {
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, replica.AdminTimeout)
	defer cancel()
	voters := w.Peers.PollVoters(ctx)
	maps.DeleteFunc(voters, func(id string, p peer.Progress) bool { return p.Short || !w.Clock.IsRight(id) })
	id, _ := peer.PickSuccessor(voters)
	if id == "" {
		return
	}
	if err := w.Transferer.TransferTo(ctx, id); err != nil {
		w.Log.Debug("leadership not handed over", "to", id, "error", err)
	}
}
