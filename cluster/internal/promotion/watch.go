package promotion

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// claimInterval is how often the leader calls a former member. It is shorter than
	// membership.ListenTime, so that a wiped node hears of the cluster before it bootstraps another.
	claimInterval = 250 * time.Millisecond
	// watchInterval is the time between all other inquiries at one address.
	watchInterval = 2 * time.Second
)

// An Inquiry asks what has become of the member that ran at an address.
type Inquiry struct {
	ID, Group string
	// Claim makes that member join the sender's cluster instead of bootstrapping, if it has lost its data.
	Claim bool
}

// InquiryReply describes the node that has received an Inquiry.
type InquiryReply struct {
	Group     string
	Left      bool // it is retired or removed
	HasLeader bool
	Replaces  bool // a promotion or recovery has made its cluster from the sender's
	// Founders lists the voters' IDs if the cluster was bootstrapped without data, and has never branched.
	Founders []string `json:",omitempty"`
}

// Watcher keeps calling the addresses of former and silent members while this node has a leader. It finds
// other primaries there. On the leader, it also keeps former members and learners from becoming one.
type Watcher struct {
	Notifier *Notifier
	Group    string // the group in the node's configuration, or ""
	Alive    func(id string) bool
	Claimed  func(by transport.Peer) // see membership.Lifecycle

	mu      sync.Mutex
	watches map[string]*watch // guarded by mu; by address
}

// A target is an address to call.
type target struct {
	system.OldMember
	isMember bool
	guarded  bool // the node must not bootstrap a cluster after it has lost its data
	replaced bool // a promotion has replaced the node's cluster
}

// watch is the state of the calls to one address.
type watch struct {
	began   time.Time
	running bool
	rival   *api.Rival
}

// Run makes the inquiries until shutdown. A slow address does not delay the others.
func (w *Watcher) Run() {
	n := w.Notifier
	var calls sync.WaitGroup
	defer calls.Wait()
	for n.Tasks.Ctx.Err() == nil && n.State.Changed.Until(n.Tasks.Ctx, func() bool { return len(w.targets()) > 0 }) == nil {
		_, leads := n.Leadership.Serving()
		for _, t := range w.targets() {
			enforce := t.guarded && leads && n.hasDuties()
			if w.begin(t.Raft, enforce && !t.isMember) { // Raft's own calls claim a member
				calls.Go(func() { w.end(t.Raft, w.inquire(t, enforce)) })
			}
		}
		sleep.For(n.Tasks.Ctx, claimInterval)
	}
}

// Rivals returns the other primaries that the last inquiries have found.
func (w *Watcher) Rivals() (all []api.Rival) {
	targets := w.targets()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range targets {
		if found := w.watches[t.Raft]; found != nil && found.rival != nil {
			all = append(all, *found.rival)
		}
	}
	slices.SortFunc(all, func(a, b api.Rival) int { return strings.Compare(a.Raft, b.Raft) })
	return all
}

// HandleInquiry describes this node. The transport has accepted from as it does a node that joins.
func (w *Watcher) HandleInquiry(_ context.Context, from transport.Peer, q Inquiry) (InquiryReply, error) {
	n := w.Notifier
	id, branches := n.State.Identity(), n.Machine.Timeline().Branches
	reply := InquiryReply{Group: w.group(), Left: id.State == datadir.Left}
	if id.State == datadir.Uninitialized {
		if q.Claim && q.ID == id.NodeID && q.Group == reply.Group && isAddress(from.Addr) {
			w.Claimed(from)
		}
		return reply, nil
	}
	_, _, reply.HasLeader = n.Leadership.Leader()
	reply.Replaces = slices.ContainsFunc(branches, func(b system.Branch) bool { return b.Parent == from.Cluster && b.Cause != system.CauseRestore })
	// Below feature.Timelines a recovery leaves no branch. A new group starts there, but waits to be added.
	shards := n.Machine.ShardsOrWaiting(w.Group)
	isWaiting := shards != nil && shards.Status == shard.Waiting && n.Machine.ClusterID() != ""
	if len(branches) == 0 && id.Provenance == nil && (n.Machine.Version() >= feature.Timelines || isWaiting) {
		reply.Founders = n.State.Voters()
	}
	return reply, nil
}

// targets returns the addresses to watch, each once.
func (w *Watcher) targets() (all []target) {
	n := w.Notifier
	if _, _, ok := n.Leadership.Leader(); !ok || n.State.Dir.State() == datadir.Left {
		return nil
	}
	if s := n.Machine.Shards(); s != nil && s.Status == shard.Retired { // its name may belong to a new group
		return nil
	}
	taken := []string{"", n.Trans.Addr()}
	add := func(t target, wanted bool) {
		if wanted && !slices.Contains(taken, t.Raft) {
			all = append(all, t)
		}
		taken = append(taken, t.Raft)
	}
	for _, m := range n.Machine.Members() {
		add(target{OldMember: system.OldMember{ID: m.ID, Raft: m.Raft}, isMember: true, guarded: m.Learner}, m.ID != n.State.ID && !w.Alive(m.ID))
	}
	for _, m := range n.Pending() {
		add(target{OldMember: m, guarded: m.NewDir == "", replaced: m.NewDir == ""}, true)
	}
	for _, m := range n.Machine.Timeline().Former {
		add(target{OldMember: m.OldMember, guarded: true, replaced: m.Cause == system.CausePromote}, true)
	}
	return all
}

// begin reports whether a call to addr is due, and if so, records its start.
func (w *Watcher) begin(addr string, urgent bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.watches == nil {
		w.watches = map[string]*watch{}
	}
	found := cmp.Or(w.watches[addr], new(watch))
	if found.running || !urgent && time.Since(found.began) < watchInterval {
		return false
	}
	w.watches[addr], found.running, found.began = found, true, time.Now()
	return true
}

func (w *Watcher) end(addr string, rival *api.Rival) {
	w.mu.Lock()
	defer w.mu.Unlock()
	found := w.watches[addr]
	if rival != nil && found.rival == nil {
		w.Notifier.Log.Error("another cluster accepts writes at the address of a member that this one had; stop the cluster whose data you do not need",
			"node", rival.ID, "raft", rival.Raft, "other-cluster", rival.Cluster)
	}
	found.running, found.rival = false, rival
}

// inquire calls t, and returns the rival at its address, if any. If enforce is set, it retires a node that is
// certain to be t, unless that node has data that no promotion has replaced.
func (w *Watcher) inquire(t target, enforce bool) *api.Rival {
	n := w.Notifier
	ctx, cancel := context.WithTimeout(secret.ToOutsider(n.Tasks.Ctx), probeTimeout)
	defer cancel()
	var peer transport.Peer
	reply, err := TopicInquiry.Call(ctx, rpc.ByAddrInto(n.Trans, &peer), t.Raft, Inquiry{ID: t.ID, Group: w.group(), Claim: enforce})
	if err != nil || reply.Left || reply.Group != w.group() || peer.Cluster == "" || peer.Cluster == n.Machine.ClusterID() {
		return nil
	}
	if enforce && peer.ID == t.ID && (peer.Cluster == t.Cluster && t.replaced || w.isRebootstrap(peer.Cluster, reply.Founders)) {
		to := t.OldMember
		if peer.Cluster != t.Cluster {
			to.Cluster, to.Index = peer.Cluster, 0
		}
		if retired, _ := TopicNotice.Call(ctx, rpc.ByAddr(n.Trans), t.Raft, n.noticeFor(to)); retired {
			n.Log.Warn("retired a former member that was serving another cluster", "node", t.ID, "its-cluster", peer.Cluster)
			return nil
		}
	}
	if !reply.HasLeader || t.isMember && !reply.Replaces && (peer.ID != t.ID || len(reply.Founders) == 0) {
		return nil
	}
	return &api.Rival{ID: peer.ID, Raft: t.Raft, Cluster: peer.Cluster}
}

// isRebootstrap reports whether a cluster that founders have bootstrapped consists of this one's former members
// and learners, restarted with empty disks.
func (w *Watcher) isRebootstrap(cluster string, founders []string) bool {
	pending, timeline := w.Notifier.Pending(), w.Notifier.Machine.Timeline()
	isAncestor := slices.ContainsFunc(timeline.Branches, func(b system.Branch) bool { return b.Parent == cluster }) ||
		slices.ContainsFunc(timeline.Former, func(m system.FormerMember) bool { return m.Cluster == cluster })
	return !isAncestor && len(founders) > 0 && !slices.ContainsFunc(founders, func(id string) bool {
		_, isFormer := timeline.FormerMember(id)
		member, _ := w.Notifier.Machine.Member(id)
		return !isFormer && !member.Learner && !slices.ContainsFunc(pending, func(m system.OldMember) bool { return m.ID == id && m.NewDir == "" })
	})
}

func (w *Watcher) group() string {
	if s := w.Notifier.Machine.Shards(); s != nil {
		return s.Self
	}
	return cmp.Or(w.Group, shard.Home)
}
