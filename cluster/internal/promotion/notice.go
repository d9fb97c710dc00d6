package promotion

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// noticeInterval is the pause between attempts. It is short, because old voters that can reach each
	// other acknowledge writes until they retire.
	noticeInterval = 500 * time.Millisecond
	// maxAddresses caps the client addresses in a notice.
	maxAddresses = 16
)

// The RPCs that this package sends. Package cluster registers their handlers.
var (
	TopicNotice  = rpc.NewTopic[Notice, bool](rpc.KindNotice) // the result reports whether the receiver is retired
	TopicInquiry = rpc.NewTopic[Inquiry, InquiryReply](rpc.KindInquiry)
	TopicForget  = rpc.NewTopic[ForgetRequest, struct{}](rpc.KindForget)
)

// A Notice tells an old member that the sender's cluster has replaced its own.
type Notice struct {
	To        system.OldMember
	Promoted  string   // the learner that the new cluster was created from
	Addresses []string // client addresses of the new cluster
	// Repeats promises that a notice to follow is repeated until the receiver votes. Older binaries stop sooner.
	Repeats bool `json:",omitempty"`
}

// supersedes reports whether n retires a node of own, an earlier promotion that was interrupted.
func (n *Notice) supersedes(own *system.Promotion) bool {
	return n.To.NewDir == "" && n.isLaterThan(own)
}

// recalls reports whether n asks for a learner that has meanwhile followed own, an earlier promotion that was
// interrupted.
func (n *Notice) recalls(own *system.Promotion) bool { return n.To.NewDir != "" && n.isLaterThan(own) }

// isLaterThan reports whether the sender's promotion was made after own, another promotion of the same cluster.
// The order is certain: own still waits for the sender's learner, which cannot have taken part in own once it
// was promoted itself.
func (n *Notice) isLaterThan(own *system.Promotion) bool {
	return own != nil && slices.ContainsFunc(own.Pending, func(m system.OldMember) bool {
		return m.ID == n.Promoted && m.Cluster == n.To.Cluster && m.NewDir != ""
	})
}

// HandleNotice retires this node, or makes it follow the promoted learner. The transport has accepted
// from as it does a node that joins. A notice for another node or cluster has no effect, so it cannot be replayed
// once the node has moved on.
func (p *Promoter) HandleNotice(from transport.Peer, n Notice) (retired bool, err error) {
	id, own := p.Replica.Identity(), p.Machine.Promotion()
	switch {
	case id.Cluster == "" || n.To.ID != id.NodeID:
		return false, nil
	case n.To.Cluster != id.Cluster && !n.supersedes(own) && !n.recalls(own):
		return n.To.NewDir == "" && id.Successor != nil && !id.IsStandby(), nil // it may have been wiped, and retired since
	case !isUUID(from.Cluster) || from.Cluster == id.Cluster || n.To.NewDir != "" && (!isUUID(n.To.NewDir) || !isAddress(from.Addr)),
		len(n.Addresses) > maxAddresses, slices.ContainsFunc(n.Addresses, func(addr string) bool { return !isAddress(addr) }):
		return false, api.Refusef("invalid notice of a promotion")
	case n.To.NewDir != "" && (!slices.Contains(p.Replica.Voters(), id.NodeID) || p.hasFollowed()):
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.Failure != "" && time.Since(p.started) < retryDelay {
			return false, api.Refusef("%s", p.Failure)
		}
		return false, p.switchLocked(api.Switch{Cluster: from.Cluster, Dir: n.To.NewDir, Seed: from.Addr, Provisional: n.Repeats, Index: n.To.Index, Addresses: n.Addresses})
	}
	err = p.Lifecycle.Retire(datadir.Successor{Cluster: from.Cluster, Index: n.To.Index, Addresses: n.Addresses})
	return err == nil, err
}

// Notifier sends the pending notices while this node leads.
type Notifier struct {
	State   *replica.State
	Tasks   *task.Group
	Log     *slog.Logger
	Machine *fsm.Machine
	Trans   *transport.Transport

	Leadership Leadership
	Proposer   Proposer
}

// Run repeats each notice until it is acknowledged.
func (n *Notifier) Run() {
	hasWork := func() bool {
		if len(n.Pending()) == 0 {
			return false
		}
		_, leads := n.Leadership.Serving()
		return leads && n.hasDuties()
	}
	for n.Tasks.Ctx.Err() == nil && n.State.Changed.Until(n.Tasks.Ctx, hasWork) == nil {
		var wg sync.WaitGroup
		for _, m := range n.Pending() {
			wg.Go(func() { n.notify(m) })
		}
		wg.Wait()
		sleep.For(n.Tasks.Ctx, noticeInterval)
	}
}

// Pending returns the old members that have not acknowledged their notice.
func (n *Notifier) Pending() []system.OldMember { return n.Machine.PendingNotices() }

// hasDuties reports whether this cluster may retire nodes. A recovered cluster may only if it has taken the place of
// the node that it was recovered from, since a copy of that node's directory is no successor.
func (n *Notifier) hasDuties() bool {
	heir := n.Machine.Timeline().Heir
	return heir == "" || heir == n.Trans.Addr() || slices.ContainsFunc(n.Machine.Members(), func(m system.Member) bool {
		return m.Raft == heir && m.ID != n.State.ID // this node's record may predate its start
	})
}

func (n *Notifier) notify(m system.OldMember) {
	ctx, cancel := context.WithTimeout(n.Tasks.Ctx, probeTimeout)
	defer cancel()
	var peer transport.Peer
	var retired bool
	var err error
	self, _ := n.Machine.Member(n.State.ID)
	done := hasBecome(m, self) // a node cannot call itself
	if !done {
		notice := n.noticeFor(m)
		retired, err = TopicNotice.Call(secret.ToOutsider(ctx), rpc.ByAddrInto(n.Trans, &peer), m.Raft, notice)
		joined := peer.Cluster == n.Machine.ClusterID() && (notice.To.NewDir == "" || n.hasFinalRole(m.ID))
		done = err == nil && peer.ID == m.ID && (retired || joined)
	}
	if done {
		if err = n.Proposer.ProposeSystem(ctx, system.NoticeDone(m)); err == nil {
			n.Log.Info("a member of the old cluster has acknowledged the promotion", "member", m.ID, "retired", retired)
		}
	}
	if err != nil {
		n.Log.Debug("cannot notify a member of the old cluster; retrying", "member", m.ID, "error", err)
	}
}

// hasFinalRole reports whether a member is a voter or a permanent learner. Until then it may have no data, and
// return to its old cluster.
func (n *Notifier) hasFinalRole(id string) bool {
	member, _ := n.Machine.Member(id)
	return member.Learner || slices.Contains(n.State.Voters(), id)
}

// hasBecome reports whether an old member has joined the new cluster as member. The ID alone may have been reused.
func hasBecome(old system.OldMember, member system.Member) bool {
	return old.ID == member.ID && (old.Raft == member.Raft || old.NewDir != "" && old.NewDir == member.Dir)
}

func (n *Notifier) noticeFor(m system.OldMember) Notice {
	// A learner that has missed an unfinished promotion has a notice for each cluster that it may be in.
	current, _ := n.Machine.Member(m.ID)
	if m.NewDir != "" && slices.ContainsFunc(n.Pending(), func(o system.OldMember) bool { return o.ID == m.ID && o.NewDir == current.Dir }) {
		m.NewDir = current.Dir
	} else { // it is to retire, or was removed before it could follow
		m.NewDir = ""
	}
	notice := Notice{To: m, Repeats: true}
	for _, b := range n.Machine.Timeline().Branches {
		if b.Cause == system.CausePromote {
			notice.Promoted = b.Node
		}
	}
	for _, member := range n.Machine.Members() {
		if isAddress(member.RESP) && len(notice.Addresses) < maxAddresses {
			notice.Addresses = append(notice.Addresses, member.RESP)
		}
	}
	return notice
}

// ForgetRequest asks the leader to give up on an old member.
type ForgetRequest struct {
	ID     string
	Author *system.Stamp `json:",omitempty"`
}

// Forget implements api.Promoter.
func (n *Notifier) Forget(ctx context.Context, id string) error {
	r := ForgetRequest{id, api.AuthorOf(ctx)}
	return n.Leadership.AtLeader(ctx, rpc.NewRequest(TopicForget, r, nil), func(ctx context.Context) error { return n.HandleForget(ctx, r) })
}

// HandleForget runs on the leader.
func (n *Notifier) HandleForget(ctx context.Context, r ForgetRequest) error {
	var cmds []entry.Command
	for _, m := range n.Pending() {
		if m.ID == r.ID {
			cmds = append(cmds, system.NoticeDone(m))
		}
	}
	if _, listed := n.Machine.Timeline().FormerMember(r.ID); listed {
		cmds = append(cmds, system.FormerDel(r.ID))
	}
	if len(cmds) == 0 {
		return api.Refusef("no node with the ID %.64q has yet to retire", r.ID)
	}
	if err := n.State.CheckAuthor(r.Author); err != nil {
		return err
	}
	return n.Proposer.ProposeSystem(api.OnBehalfOf(ctx, r.Author), cmds...)
}
