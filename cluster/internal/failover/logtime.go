package failover

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
)

// estimateGrace is how long a new leader waits for the remaining voters if a majority has no synced
// estimate of log time, for example because those voters have just restarted.
const estimateGrace = 100 * time.Millisecond

// RecoverLogTime prepares a new leader's clock, unless it was synced in the previous term. Such a
// node may know the log time only from old entries, so it asks the other voters. RecoverLogTime waits
// for a majority, which includes a voter that helped to commit the last entry.
func (m *ClockMonitor) RecoverLogTime(previousTerm uint64) {
	if m.Clock.Synced(previousTerm) {
		return
	}
	others := m.State.OtherVoters()
	responses := make(chan bool, len(others))
	for _, id := range others {
		m.Tasks.Go(func() { responses <- m.mergeEstimate(id) })
	}
	needed := (len(others) + 1) / 2
	var graceOver <-chan time.Time
	for range others {
		if needed <= 0 && m.Clock.Estimate().Synced {
			return
		}
		if needed <= 0 && graceOver == nil {
			graceOver = time.After(estimateGrace)
		}
		select {
		case responded := <-responses:
			if responded {
				needed--
			}
		case <-graceOver:
			return
		case <-m.Tasks.Ctx.Done():
			return
		}
	}
}

// mergeEstimate asks a voter for its estimate of log time, and reports whether the voter responded.
func (m *ClockMonitor) mergeEstimate(id string) bool {
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	answer, err := m.Trans.Call(ctx, id, rpc.KindClock, []byte{1})
	if err != nil {
		return false
	}
	var e clock.Estimate
	if _, err := binary.Decode(answer, binary.LittleEndian, &e); err == nil { // an older binary's answer is too short
		m.Clock.Merge(e)
	}
	return true
}

// encodeEstimate returns this node's estimate of log time, or nothing if its state cannot be trusted.
func (m *ClockMonitor) encodeEstimate() []byte {
	if m.Divergence.IsDiverged() {
		return nil
	}
	b, _ := binary.Append(nil, binary.LittleEndian, m.Clock.Estimate()) // cannot fail for a fixed-size type
	return b
}
