package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
)

// followerRound asks the leader for an index that covers every write acknowledged before the round
// started, and waits until that index is applied locally.
func (r *reader) followerRound(rd *round) error {
	ctx, cancel := context.WithTimeout(r.tasks.ctx, r.leaderWait)
	defer cancel()
	var answer []byte
	wanted, exact := r.wanted.Swap(0), r.machine.Version() >= feature.Forwarding
	if rn := r.state.raft.Load(); exact && wanted <= r.machine.Now() && r.cloneGuard.Votes() && r.quorumWithLeader(r.state.id) {
		req := binary.LittleEndian.AppendUint64(nil, rn.CurrentTerm())
		var err error
		if answer, err = r.callLeader(ctx, kindFastReadIndex, append(req, r.state.id...)); err != nil {
			return errRound
		}
	}
	if len(answer) == 0 {
		answer, _ = r.callLeader(ctx, kindReadIndex, binary.LittleEndian.AppendUint64(nil, uint64(wanted)))
	}
	if len(answer) != 24 {
		storeMax(&r.wanted, wanted) // the reader retries in the next round
		return errRound
	}
	rd.term, rd.index = binary.LittleEndian.Uint64(answer), binary.LittleEndian.Uint64(answer[8:])
	now := int64(binary.LittleEndian.Uint64(answer[16:]))
	r.clock.Sync(now)
	if r.state.applied.index.Load() < rd.index {
		r.trans.Committed(ctx, rd.term, rd.index)
	}
	if r.state.awaitApplied(ctx, rd.index) != nil || r.divergence.isDiverged() {
		return errRound
	}
	if rd.now = r.machine.Now(); r.machine.Version() >= feature.Forwarding {
		rd.now = now
	}
	return nil
}

// callLeader sends an RPC to the leader. It gives up as soon as the known leader changes, because a
// partitioned leader never responds.
func (r *reader) callLeader(ctx context.Context, k transport.Kind, req []byte) ([]byte, error) {
	changed := r.state.changed.C()
	leader, self, ok := r.leadership.leader()
	if !ok || self {
		return nil, errRound
	}
	var answer []byte
	done := make(chan error, 1)
	r.trans.Ask(transport.Question{ID: leader.ID, Kind: k, Req: req, Timeout: r.leaderWait}, func(body []byte, err error) {
		answer = body
		done <- err
	})
	for {
		select {
		case err := <-done:
			return answer, err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-changed:
		}
		changed = r.state.changed.C()
		if now, _, _ := r.leadership.leader(); now.ID != leader.ID {
			return nil, errRound
		}
	}
}

// quorumWithLeader reports whether follower and the leader form a majority by themselves.
func (r *reader) quorumWithLeader(follower string) bool {
	voters := r.state.voters()
	return len(voters) <= 3 && slices.Contains(voters, follower)
}

// handleFastReadIndex serves a follower that read its own term after its round started. If the
// follower and the leader form a majority and are in the same term, leadership is confirmed without
// further RPCs. Otherwise the response is empty.
func (r *reader) handleFastReadIndex(req []byte) []byte {
	term, ok := r.leadership.serving()
	if !ok || len(req) <= 8 || binary.LittleEndian.Uint64(req) != term {
		return nil
	}
	index, voters := r.state.raft.Load().CommitIndex(), r.state.voters()
	follower := string(req[8:])
	if len(voters) > 3 || follower == r.state.id || !slices.Contains(voters, follower) || !slices.Contains(voters, r.state.id) {
		return nil
	}
	if now, ok := r.leadership.serving(); !ok || now != term {
		return nil
	}
	if r.state.applied.index.Load() >= index { // index may be a configuration entry, which a restored state machine does not count
		index = r.machine.Applied().Index
	}
	return r.encodeIndex(term, index)
}

// handleReadIndex returns the index from a round that starts after the request arrived. It first
// advances the log clock to the time that the follower asks for.
func (r *reader) handleReadIndex(ctx context.Context, req []byte) ([]byte, error) {
	var wanted int64
	if len(req) == 8 { // older binaries send an empty request
		wanted = int64(binary.LittleEndian.Uint64(req))
	}
	if r.proposer.overdue() {
		wanted = max(wanted, r.clock.Now())
	}
	if ahead := wanted - r.clock.Now(); ahead > 0 { // the time came from the previous leader's clock
		sleep(ctx, time.Duration(min(ahead, maxExpiryLag.Milliseconds()))*time.Millisecond)
	}
	if err := errors.Join(ctx.Err(), r.proposer.reachTick(ctx, min(wanted, r.clock.Now()))); err != nil {
		return nil, err
	}
	rd := r.leading.join()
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

func (r *reader) encodeIndex(term, index uint64) []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, 24), term)
	b = binary.LittleEndian.AppendUint64(b, index)
	return binary.LittleEndian.AppendUint64(b, uint64(r.clock.Now()))
}

// tick waits until the log clock reaches now. It works on any node, and may return early if the
// leader changes.
func (r *reader) tick(ctx context.Context, now int64) error {
	err := r.proposer.reachTick(ctx, now)
	var other *api.NotLeaderError
	if r.machine.Version() < feature.Forwarding || !errors.As(err, &other) && !errors.Is(err, api.ErrNoLeader) {
		return err
	}
	storeMax(&r.wanted, now)
	_, err = r.followerBarrier(ctx)
	return err
}
