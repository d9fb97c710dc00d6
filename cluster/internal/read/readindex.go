package read

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
)

// FollowerRound asks the leader for an index that covers every write acknowledged before the round
// started, and waits until that index is applied locally.
func (r *Reader) FollowerRound(rd *Round) error {
	ctx, cancel := context.WithTimeout(r.Tasks.Ctx, r.LeaderWait)
	defer cancel()
	var answer []byte
	wanted, exact := r.WantedLogClock.Swap(0), r.Machine.Version() >= feature.Forwarding
	if rn := r.State.Raft.Load(); exact && wanted <= r.Machine.Now() && r.CloneGuard.Votes() && r.quorumWithLeader(r.State.ID) {
		req := binary.LittleEndian.AppendUint64(nil, rn.CurrentTerm())
		var err error
		if answer, err = r.callLeader(ctx, rpc.KindFastReadIndex, append(req, r.State.ID...)); err != nil {
			return errRoundFailed
		}
	}
	if len(answer) == 0 {
		answer, _ = r.callLeader(ctx, rpc.KindReadIndex, binary.LittleEndian.AppendUint64(nil, uint64(wanted)))
	}
	if len(answer) != 24 {
		task.StoreMax(&r.WantedLogClock, wanted) // the reader retries in the next round
		return errRoundFailed
	}
	rd.term, rd.index = binary.LittleEndian.Uint64(answer), binary.LittleEndian.Uint64(answer[8:])
	now := int64(binary.LittleEndian.Uint64(answer[16:]))
	r.Clock.Sync(rd.term, now)
	if r.State.Applied.Index.Load() < rd.index {
		r.Trans.Committed(ctx, rd.term, rd.index)
	}
	if !r.awaitWhileApplying(ctx, rd.index) || r.Divergence.IsDiverged() {
		return errRoundFailed
	}
	if rd.now = r.Machine.Now(); r.Machine.Version() >= feature.Forwarding {
		rd.now = now
	}
	return nil
}

// maxLagPeriods is how many periods of LeaderWait a round waits for a follower that keeps applying entries. A reader may wait
// for two rounds, so with the default it waits about as long as a forwarded write does.
const maxLagPeriods = 5

// awaitWhileApplying reports whether this node has applied index. It waits until ctx is done, and then for as long as each
// period of LeaderWait sees progress: a burst of writes must delay a follower's readers, and not fail them.
func (r *Reader) awaitWhileApplying(ctx context.Context, index uint64) bool {
	before := r.State.Applied.Index.Load()
	err := r.State.AwaitApplied(ctx, index)
	for period := 1; err != nil && period < maxLagPeriods; period++ {
		applied := r.State.Applied.Index.Load()
		if applied == before {
			break
		}
		before = applied
		ctx, cancel := context.WithTimeout(r.Tasks.Ctx, r.LeaderWait)
		err = r.State.AwaitApplied(ctx, index)
		cancel()
	}
	return err == nil
}

// CatchUp is a follower's round that waits as long as it takes to apply the log, so it also succeeds
// on a node that stays far behind. It returns the read index.
func (r *Reader) CatchUp(ctx context.Context) (index uint64, err error) {
	answer, err := r.callLeader(ctx, rpc.KindReadIndex, make([]byte, 8))
	if err != nil || len(answer) != 24 {
		return 0, errRoundFailed
	}
	term, index := binary.LittleEndian.Uint64(answer), binary.LittleEndian.Uint64(answer[8:])
	if r.State.Applied.Index.Load() < index {
		r.Trans.Committed(ctx, term, index)
	}
	if r.State.AwaitApplied(ctx, index) != nil || r.Divergence.IsDiverged() {
		return 0, errRoundFailed
	}
	return index, nil
}

// ConfirmLeader asks node id for a round, and returns the term in which a quorum has confirmed it as the leader.
func (r *Reader) ConfirmLeader(ctx context.Context, id string) (term uint64, err error) {
	answer, err := r.Trans.Call(ctx, id, rpc.KindReadIndex, make([]byte, 8))
	if err != nil || len(answer) != 24 {
		return 0, cmp.Or(err, errRoundFailed)
	}
	return binary.LittleEndian.Uint64(answer), nil
}

// HasOtherLeader reports whether this node is or follows a leader other than node id, and a quorum confirms that leader.
func (r *Reader) HasOtherLeader(ctx context.Context, id string) bool {
	if now, known := r.State.LeaderTerm(); !known || now.Leader == id {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	if r.IsLeader() {
		return r.ConfirmedCommit(ctx) > 0
	}
	_, err := r.callLeader(ctx, rpc.KindReadIndex, make([]byte, 8))
	return err == nil
}

// callLeader sends an RPC to the leader. It gives up as soon as the known leader changes, because a
// partitioned leader never responds.
func (r *Reader) callLeader(ctx context.Context, k transport.Kind, req []byte) ([]byte, error) {
	changed := r.State.Changed.C()
	leader, self, ok := r.Leadership.Leader()
	if !ok || self {
		return nil, errRoundFailed
	}
	var answer []byte
	done := make(chan error, 1)
	r.Trans.CallAsync(transport.Request{ID: leader.ID, Kind: k, Req: req, Timeout: r.LeaderWait}, func(body []byte, err error) {
		answer = body
		done <- err
	})
	for {
		select {
		case err := <-done:
			// The leader has restarted, perhaps from an older data directory, so its answer cannot be trusted yet.
			if err == nil && !r.Trans.SharesHistory(leader.ID) {
				return nil, errRoundFailed
			}
			return answer, err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-changed:
		}
		changed = r.State.Changed.C()
		if now, _, _ := r.Leadership.Leader(); now.ID != leader.ID {
			return nil, errRoundFailed
		}
	}
}

// quorumWithLeader reports whether follower and the leader form a majority by themselves.
func (r *Reader) quorumWithLeader(follower string) bool {
	voters := r.State.Voters()
	return len(voters) <= 3 && slices.Contains(voters, follower)
}

// HandleFastReadIndex handles a ReadIndex request that carries the follower's term, read after the
// follower's round started. If the follower and the leader form a majority and are in the same
// term, leadership is confirmed without further RPCs. Otherwise the response is empty.
func (r *Reader) HandleFastReadIndex(req []byte) []byte {
	term, ok := r.Leadership.Serving()
	if !ok || len(req) <= 8 || binary.LittleEndian.Uint64(req) != term {
		return nil
	}
	index, voters := r.State.Raft.Load().CommitIndex(), r.State.Voters()
	follower := string(req[8:])
	if len(voters) > 3 || follower == r.State.ID || !slices.Contains(voters, follower) || !slices.Contains(voters, r.State.ID) {
		return nil
	}
	if now, ok := r.Leadership.Serving(); !ok || now != term {
		return nil
	}
	if r.State.Applied.Index.Load() >= index { // index may be a configuration entry, which a restored state machine does not count
		index = r.Machine.Applied().Index
	}
	return r.encodeIndex(term, index)
}

// HandleReadIndex returns the index from a round that starts after the request arrived. It first
// advances the log clock to the time that the follower asks for.
func (r *Reader) HandleReadIndex(ctx context.Context, req []byte) ([]byte, error) {
	var wanted int64
	if len(req) == 8 { // older binaries send an empty request
		wanted = int64(binary.LittleEndian.Uint64(req))
	}
	if r.Proposer.Overdue() {
		wanted = max(wanted, r.Clock.Now())
	}
	if ahead := wanted - r.Clock.Now(); ahead > 0 { // the requested time came from the previous leader's clock, which may be ahead
		sleep.For(ctx, time.Duration(min(ahead, replica.MaxExpiryLag.Milliseconds()))*time.Millisecond)
	}
	if err := errors.Join(ctx.Err(), r.Proposer.AdvanceLogClock(ctx, min(wanted, r.Clock.Now()))); err != nil {
		return nil, err
	}
	rd := r.leaderRounds.join()
	select {
	case <-rd.done:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if rd.err != nil {
		return nil, rd.err
	}
	return r.encodeIndex(rd.term, rd.index), nil
}

func (r *Reader) encodeIndex(term, index uint64) []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, 24), term)
	b = binary.LittleEndian.AppendUint64(b, index)
	return binary.LittleEndian.AppendUint64(b, uint64(r.Clock.Now()))
}

// Tick waits until the log clock, the timestamp of the last applied entry, reaches now. It
// works on any node, and may return early if the leader changes.
func (r *Reader) Tick(ctx context.Context, now int64) error {
	err := r.Proposer.AdvanceLogClock(ctx, now)
	if _, timedOut := errors.AsType[*api.UnavailableError](err); timedOut {
		return err
	}
	var other *api.NotLeaderError
	if r.Machine.Version() < feature.Forwarding || !errors.As(err, &other) && !errors.Is(err, api.ErrNoLeader) {
		return err
	}
	task.StoreMax(&r.WantedLogClock, now)
	_, err = r.FollowerBarrier(ctx)
	return err
}
