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

// Raft runs only once the snapshot is restored, which takes seconds with much data. But calls can
// be made at once. So a node that starts asks the members who leads, and sends its clients there.

const (
	scoutSoon  = 5 * time.Millisecond // the first pause between two questions: an election may be under way
	scoutPause = 100 * time.Millisecond
	// bulletinLasts is how long an answer counts: a few questions may be late.
	bulletinLasts = time.Second
	// usersLast is how long its word on the users counts. That outlasts an election, in which a
	// password that was replaced must not open the node.
	usersLast = 3 * time.Second
)

// bulletin is what the leader tells a node that has not caught up yet.
type bulletin struct {
	Leader  system.Member
	Members []api.MemberStatus
	Users   uint64 // the revision of the users, with every change that was acknowledged

	asked time.Time
}

// hearsay is what a node knows of its cluster while it starts.
type hearsay struct {
	loading atomic.Bool
	told    atomic.Pointer[bulletin] // nil once its sender fails to answer
	last    atomic.Pointer[bulletin] // stays then
}

// latest returns the leader's last answer, or nil if there is none that counts.
func (h *hearsay) latest() *bulletin {
	if b := h.told.Load(); b != nil && time.Since(b.asked) < bulletinLasts {
		return b
	}
	return nil
}

// leader is leadership.leader while the node loads.
func (h *hearsay) leader() (m system.Member, self, ok bool) {
	if b := h.latest(); b != nil {
		return b.Leader, false, true
	}
	return system.Member{}, false, false
}

// members is status.members while the node loads. Without a leader's word, none is known to live.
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

// awaitLoaded waits for the state as long as for a leader. No read round runs before it is there.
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

// Loading reports whether the node has a state that Start has not restored yet.
func (n *Node) Loading() bool { return n.lifecycle.hearsay.loading.Load() }

// LeadersUsers returns the revision of the users that a leader has lately told Scout of.
func (n *Node) LeadersUsers() (revision uint64, ok bool) {
	if b := n.lifecycle.hearsay.last.Load(); b != nil && time.Since(b.asked) < usersLast {
		return b.Users, true
	}
	return 0, false
}

// Scout asks the other members who leads, until ctx ends. It may be called before Start.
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

// catchesUp reports whether waiting helps this node. It does not help one that was removed, or whose
// restored state is wrong: that one goes by the users that it has.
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

// answerScout is the other side of scoutAt.
func (n *Node) answerScout(ctx context.Context, from transport.Peer, _ []byte) ([]byte, error) {
	if _, ok := n.leadership.serving(); !ok || !n.configured(from.ID) {
		return nil, api.ErrNoLeader
	}
	if _, err := n.reader.leaderBarrier(ctx); err != nil {
		return nil, err
	}
	return json.Marshal(bulletin{Leader: n.self(), Members: n.status.members(), Users: n.machine.UsersRevision()})
}
