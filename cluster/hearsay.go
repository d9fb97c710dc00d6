package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	scoutSoon  = 5 * time.Millisecond // initial backoff; an election may be in progress
	scoutPause = 100 * time.Millisecond
	// hintTTL is how long a hint is valid. It tolerates a few late responses.
	bulletinLasts = time.Second
	// usersTTL is how long a hint's ACL revision is valid. It outlasts an election, so a replaced
	// password is not accepted while there is no leader.
	usersLast = 3 * time.Second
)

// leaderHint is what the leader reports to a node that has not caught up yet.
type bulletin struct {
	Leader  system.Member
	Members []api.MemberStatus
	Users   uint64 // ACL revision, including every acknowledged change

	asked time.Time
}

// hintCache holds the leader hints that a node receives during startup. Raft starts only after the
// snapshot is restored, which can take seconds, but RPCs work immediately, so the node can already
// redirect clients.
type hearsay struct {
	loading atomic.Bool
	told    atomic.Pointer[bulletin] // cleared when its sender stops responding
	last    atomic.Pointer[bulletin] // never cleared
}

// latest returns the current hint, or nil if there is none or it has expired.
func (h *hearsay) latest() *bulletin {
	if b := h.told.Load(); b != nil && time.Since(b.asked) < bulletinLasts {
		return b
	}
	return nil
}

func (h *hearsay) leader() (m system.Member, self, ok bool) {
	if b := h.latest(); b != nil {
		return b.Leader, false, true
	}
	return system.Member{}, false, false
}

// members returns the member list while the node is loading. Without a hint it falls back to the
// address book and reports no member as alive.
func (h *hearsay) members(book *datadir.Book) (all []api.MemberStatus) {
	if b := h.latest(); b != nil {
		return append(all, b.Members...)
	}
	noted, _ := book.Members(0)
	for _, m := range noted {
		all = append(all, api.MemberStatus{Member: m, Role: api.Follower, Voter: !m.Learner})
	}
	return all
}

// awaitLoaded waits up to the leader timeout for the snapshot to be restored.
func (r *reader) awaitLoaded(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, r.cfg.LeaderWait)
	defer cancel()
	for r.lifecycle.hearsay.loading.Load() {
		if wait.Err() != nil {
			return cmp.Or(ctx.Err(), api.ErrNoLeader)
		}
		pause(wait, scoutSoon)
	}
	return nil
}

// Loading reports whether Start has yet to restore the node's state.
func (n *Node) Loading() bool { return n.lifecycle.hearsay.loading.Load() }

// LeadersUsers returns the ACL revision from a recent leader hint.
func (n *Node) LeadersUsers() (revision uint64, ok bool) {
	if b := n.lifecycle.hearsay.last.Load(); b != nil && time.Since(b.asked) < usersLast {
		return b.Users, true
	}
	return 0, false
}

// Scout polls the other members for leader hints until ctx is done. It may be called before Start.
func (n *Node) Scout(ctx context.Context) {
	members, _ := n.book.Members(0)
	var scouts sync.WaitGroup
	for _, m := range members {
		if m.ID != n.cfg.NodeID {
			scouts.Go(func() { n.scoutAt(ctx, m.ID) })
		}
	}
	scouts.Wait()
}

// canCatchUp reports whether waiting for the leader can bring this node up to date. A removed or
// diverged node cannot catch up, and uses the ACLs that it has.
func (n *Node) catchesUp() bool {
	return n.identity().State != datadir.Left && (n.Loading() || !n.diverged.on())
}

func (n *Node) scoutAt(ctx context.Context, id string) {
	told := &n.lifecycle.hearsay.told
	for again := scoutSoon; ctx.Err() == nil && n.catchesUp(); again = min(2*again, scoutPause) {
		b := &bulletin{asked: time.Now()}
		call, cancel := context.WithTimeout(ctx, bulletinLasts)
		text, err := n.trans.Call(call, id, kindBulletin, nil)
		cancel()
		if err == nil && json.Unmarshal(text, b) == nil {
			n.peers.liveness.overhear(b.Members)
			n.lifecycle.hearsay.last.Store(b)
			told.Store(b)
		} else if old := told.Load(); old != nil && old.Leader.ID == id && ctx.Err() == nil {
			told.CompareAndSwap(old, nil)
		}
		pause(ctx, again)
	}
}

// handleLeaderHint returns a hint if this node is the leader and the caller is a member.
func (n *Node) answerScout(ctx context.Context, from transport.Peer, _ []byte) ([]byte, error) {
	if _, ok := n.leadership.serving(); !ok || !n.configured(from.ID) {
		return nil, api.ErrNoLeader
	}
	if _, err := n.reader.leaderBarrier(ctx); err != nil {
		return nil, err
	}
	return json.Marshal(bulletin{Leader: n.self(), Members: n.status.members(), Users: n.machine.UsersRevision()})
}
