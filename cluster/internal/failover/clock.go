package failover

import (
	"context"
	"encoding/binary"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
)

const clockCheckInterval = 5 * time.Second

// ClockMonitor compares the local wall clock with those of the other voters. The leader's clock
// sets the time for all replicas, so a node that disagrees with the majority uses their time and logs
// a warning.
type ClockMonitor struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger
	Trans *transport.Transport

	Clock      *clock.Clock
	Divergence Divergence
	Leadership Leadership

	wrong atomic.Bool // the local clock was overridden at the last check
}

// HandleClock returns the local wall clock in Unix microseconds. A request that is not empty asks
// for the estimate of log time instead; older binaries ignore that.
func (m *ClockMonitor) HandleClock(req []byte) []byte {
	if len(req) > 0 {
		return m.encodeEstimate()
	}
	return binary.LittleEndian.AppendUint64(nil, uint64(m.Clock.Local().UnixMicro()))
}

// SampleClocks queries the other voters' clocks. It returns once all voters have responded, or as
// soon as enough of them agree with the local clock.
func (m *ClockMonitor) SampleClocks() {
	others := m.State.OtherVoters()
	answers := make(chan struct{}, len(others))
	for _, id := range others {
		m.Tasks.Go(func() {
			m.sampleClock(id)
			answers <- struct{}{}
		})
	}
	for range others {
		if <-answers; m.Clock.SetVoters(others) {
			return
		}
	}
}

// sampleClock queries one voter's clock. The reading is known to have been taken between the
// request and the response.
func (m *ClockMonitor) sampleClock(id string) {
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	sent := m.Clock.Elapsed()
	answer, err := m.Trans.Call(ctx, id, rpc.KindClock, nil)
	if got := m.Clock.Elapsed(); err == nil && len(answer) == 8 {
		m.Clock.RecordPeer(id, time.UnixMicro(int64(binary.LittleEndian.Uint64(answer))), sent, got)
	}
}

// Run samples the clocks periodically and warns once per disagreement.
func (m *ClockMonitor) Run() {
	warned := false
	for ; m.Tasks.Ctx.Err() == nil; m.awaitNextCheck() {
		m.SampleClocks()
		ahead, counts := m.Clock.Compare()
		if ahead != 0 && !warned {
			m.Log.Warn("local clock disagrees with the majority of members; correct the clock and run NTP on all nodes", "ahead-by", ahead)
		} else if ahead == 0 && warned {
			m.Log.Info("local clock is back in sync with the other members")
		}
		warned = ahead != 0
		m.wrong.Store(!counts)
	}
}

// IsWrong reports whether a voter's clock disagrees with the majority, or has not been sampled yet.
func (m *ClockMonitor) IsWrong(id string) bool {
	if id == m.State.ID {
		return m.wrong.Load()
	}
	return !m.Clock.IsRight(id)
}

// awaitNextCheck waits for clockCheckInterval. Meanwhile a leader samples the clocks whenever the voters change, because
// a cold start would mistake a wrong time that is still in the log for downtime.
func (m *ClockMonitor) awaitNextCheck() {
	next := time.NewTimer(clockCheckInterval)
	defer next.Stop()
	for sampled := m.State.Voters(); ; {
		changed := m.State.Changed.C()
		if _, leads := m.Leadership.Serving(); leads && !slices.Equal(sampled, m.State.Voters()) {
			sampled = m.State.Voters()
			m.SampleClocks()
			m.State.Changed.Broadcast() // the proposer logs the corrected time
		}
		select {
		case <-changed:
		case <-next.C:
			return
		case <-m.Tasks.Ctx.Done():
			return
		}
	}
}
