package leadership

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// hintTTL is how long a hint is valid. It tolerates a few late responses.
	hintTTL = time.Second
	// aclRevisionTTL is how long a hint's ACL revision is valid. It is longer than an election, so
	// that an old password is not accepted while there is no leader.
	aclRevisionTTL = 3 * time.Second
)

// LeaderHint is what the leader reports to a node that has not caught up yet.
type LeaderHint struct {
	Leader  system.Member
	Members []api.MemberStatus
	Users   uint64 // ACL revision, including every acknowledged change

	requested time.Time
}

// HintCache holds the leader hints that a node receives during startup. Raft starts only after the
// snapshot is restored, which can take seconds, but RPCs work immediately, so the node can already
// redirect clients.
type HintCache struct {
	current atomic.Pointer[LeaderHint] // cleared when its sender stops responding
	last    atomic.Pointer[LeaderHint] // never cleared
}

// TopicLeaderHint requests a hint. Only the leader responds.
var TopicLeaderHint = rpc.NewPlainTopic[api.Empty, LeaderHint](rpc.KindLeaderHint)

// Refresh requests a hint from the given member. On success, it passes the hint's member list to
// the observe callback and then caches the hint. On failure, it drops any current hint from that
// member.
func (h *HintCache) Refresh(ctx context.Context, t *transport.Transport, id string, observe func([]api.MemberStatus)) {
	requested := time.Now()
	callCtx, cancel := context.WithTimeout(ctx, hintTTL)
	defer cancel()
	if hint, err := TopicLeaderHint.Call(callCtx, rpc.ByID(t), id, api.Empty{}); err == nil {
		hint.requested = requested
		observe(hint.Members)
		h.last.Store(&hint)
		h.current.Store(&hint)
	} else if old := h.current.Load(); old != nil && old.Leader.ID == id && ctx.Err() == nil {
		h.current.CompareAndSwap(old, nil)
	}
}

// UsersRevision returns the ACL revision from a recent hint.
func (h *HintCache) UsersRevision() (revision uint64, ok bool) {
	if b := h.last.Load(); b != nil && time.Since(b.requested) < aclRevisionTTL {
		return b.Users, true
	}
	return 0, false
}

// latest returns the current hint, or nil if there is none or it has expired.
func (h *HintCache) latest() *LeaderHint {
	if b := h.current.Load(); b != nil && time.Since(b.requested) < hintTTL {
		return b
	}
	return nil
}

func (h *HintCache) leader() (m system.Member, self, ok bool) {
	if b := h.latest(); b != nil {
		return b.Leader, false, true
	}
	return system.Member{}, false, false
}

// Members returns the member list while the node is loading. Without a hint it falls back to the
// address book and reports no member as alive.
func (h *HintCache) Members(book *datadir.AddressBook) (all []api.MemberStatus) {
	if b := h.latest(); b != nil {
		return append(all, b.Members...)
	}
	noted, _ := book.Members(0)
	for _, m := range noted {
		all = append(all, api.MemberStatus{Member: m, Role: api.Follower, Voter: !m.Learner})
	}
	return all
}
