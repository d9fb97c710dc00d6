package cloneguard

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	claimInterval  = 500 * time.Millisecond // steady-state interval between claims
	repeatInterval = 2 * time.Second        // interval between identical claims
	minBackoff     = 20 * time.Millisecond  // initial backoff while not admitted
	// rivalGrace is how long a conflict with another process must last before this process exits.
	// The other process may be about to exit itself.
	rivalGrace = time.Second
	// minListenTime exceeds the interval at which members try to reach an absent peer, which is four
	// times a second.
	minListenTime = 300 * time.Millisecond
)

// unknownIndex is the catch-up index of a node that is behind and has not heard from a leader.
const unknownIndex = math.MaxUint64

// claimant claims this node's identity for this process. The fields above mu, except connected, are
// used only by the watch goroutine.
type claimant struct {
	*shared
	arbiter *arbiter

	reachableSince time.Time     // when peers could first reach this process
	connected      chan struct{} // signals that a member has connected
	needsLeader    bool          // see claim.NeedsLeader
	conflictSince  time.Time     // when the current conflict was first seen
	warned         rate.Sometimes

	granted grant // the last claim, if all members recorded it

	stuckSince time.Time // when a restore candidate first appeared

	mu      sync.Mutex
	callers map[string]time.Time // guarded by mu; when each member last connected
}

// grant is a claim that members have recorded. The claim need not be repeated until the stale
// channel fires.
type grant struct {
	claim claim
	by    []string
	stale <-chan struct{}
}

func newClaimant(s *shared, a *arbiter) *claimant {
	return &claimant{shared: s, arbiter: a, connected: make(chan struct{}, 1), callers: map[string]time.Time{},
		warned: rate.Sometimes{Interval: time.Minute}}
}

// watch gets this process admitted, then periodically reports its log position to the other
// members.
func (c *claimant) watch() {
	c.reachableSince = time.Now()
	wait := minBackoff
	for c.Ctx.Err() == nil {
		changed := c.Changed.C()
		r := c.Node.Raft()                                       // loaded once: it reverts to nil if a pending join is abandoned
		if r == nil || c.Node.Identity().State == datadir.Left { // not a member
			select {
			case <-changed:
			case <-c.Ctx.Done():
			}
			continue
		}
		c.arbiter.begin()
		if !c.trans.Admitted() {
			c.seekAdmission(r)
		}
		if c.trans.Admitted() {
			c.report(r)
			wait = claimInterval
		}
		var soon <-chan time.Time
		if wait < claimInterval {
			soon = time.After(wait)
		}
		call := c.connected
		if c.catchUp.Load() == unknownIndex {
			// A voter that refuses the claim first connects here to check for a rival. Claiming
			// again in response would busy-loop.
			call = nil
		}
		select {
		case <-soon:
			wait = min(2*wait, claimInterval)
		case <-c.Ticker.Next(claimInterval):
		case <-call:
			c.granted = grant{}
		case <-c.Ctx.Done():
		}
	}
}

// noteCaller records that a member has connected. It may not know this instance yet.
func (c *claimant) noteCaller(id string) {
	c.mu.Lock()
	c.callers[id] = time.Now()
	c.mu.Unlock()
	select {
	case c.connected <- struct{}{}:
	default:
	}
}

// claimQuorum returns how many other voters must accept a claim. Any two sets of that size
// intersect, and each intersects every majority that included this node.
func claimQuorum(voters int) int { return voters - voters/2 }

// seekAdmission asks the other voters to admit this process. A quorum (see claimQuorum) must
// confirm and record that this is the node's only process, and that it has all the data the node
// ever had. If fewer voters respond and none objects, a majority including this node suffices,
// since the cluster could not otherwise elect a leader. A leader's confirmation also suffices.
func (c *claimant) seekAdmission(r *raft.Raft) {
	voters := c.otherVoters()
	mustListen := len(voters) == 0 && c.Node.HadLog()
	if mustListen {
		c.awaitCallers()
	}
	enough, minimum := min(claimQuorum(len(voters)+1), len(voters)), (len(voters)+1)/2
	me := c.claim(r)
	verdicts := c.sendClaims(me, c.withCallers(voters), func(verdicts map[string]verdict) bool {
		if _, commit := leaderVerdict(verdicts); c.catchUp.Load() > 0 {
			return commit > 0
		}
		return enough > 0 && len(agreeing(verdicts, voters)) >= enough
	})
	if !c.handleVerdicts(r, me.Process, verdicts) || mustListen && !c.hasListened(verdicts) {
		return
	}
	c.updateCandidate(verdicts)
	approvers := agreeing(verdicts, voters)
	if me.Reset = c.candidate.Load() != nil; me.Reset {
		approvers = voters
	}
	if c.needsLeader = c.catchUp.Load() == unknownIndex || len(approvers) < minimum; c.needsLeader {
		leader, commit := leaderVerdict(verdicts)
		if commit == 0 {
			return
		}
		approvers = []string{leader}
		c.setCatchUp(commit)
	}
	me.Persist, me.CatchUpTo = true, c.catchUp.Load()
	verdicts = c.sendClaims(me, approvers, nil)
	for _, id := range approvers {
		if !verdicts[id].Persisted {
			return
		}
	}
	c.trans.Admit()
	c.Changed.Broadcast()
}

// awaitCallers gives other members time to connect. A node that believes it is the only voter may
// be running on a copy made before others joined, and would otherwise lead a second cluster.
func (c *claimant) awaitCallers() {
	t := time.NewTimer(time.Until(c.reachableSince.Add(c.listenTime())))
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.connected:
	case <-c.Ctx.Done():
	}
}

func (c *claimant) listenTime() time.Duration { return max(c.Heartbeat/4, minListenTime) }

// hasListened reports whether a sole voter may stop waiting for objections: every member has had
// time to connect, and those that did have responded to the claim. A first claim can fail because
// the caller's address is not known yet. A caller that never responds must not block admission.
func (c *claimant) hasListened(verdicts map[string]verdict) bool {
	silent := slices.ContainsFunc(c.withCallers(nil), func(id string) bool {
		_, ok := verdicts[id]
		return !ok
	})
	waited := time.Since(c.reachableSince)
	return waited >= c.listenTime() && (!silent || waited >= claimTimeout)
}

// report sends this node's log position to the other members. It also lets members that missed the
// admission record this instance.
func (c *claimant) report(r *raft.Raft) {
	var members []string
	for _, s := range c.Node.Servers() {
		if string(s.ID) != c.NodeID {
			members = append(members, string(s.ID))
		}
	}
	c.arbiter.flush()
	me := c.claim(r)
	me.Persist = true
	members = c.withCallers(members)
	if c.alreadyGranted(me, members) {
		return
	}
	verdicts := c.sendClaims(me, members, nil)
	c.granted = grant{}
	if !slices.ContainsFunc(members, func(id string) bool { return !verdicts[id].Persisted }) {
		c.granted = grant{me, members, c.Ticker.Next(repeatInterval)}
	}
	if c.handleVerdicts(r, me.Process, verdicts) {
		c.updateCandidate(verdicts)
	}
	if _, commit := leaderVerdict(verdicts); commit > 0 {
		c.setCatchUp(commit)
	}
	if target := c.catchUp.Load(); c.Node.Serves() || target > 0 && c.Node.CommitIndex() >= target {
		c.setCatchUp(0)
	}
	c.needsLeader = c.catchUp.Load() == unknownIndex
}

// alreadyGranted reports whether members recently recorded this same claim and are still connected.
// A member that has since restarted or admitted another process would have closed its connection.
func (c *claimant) alreadyGranted(me claim, members []string) bool {
	g := &c.granted
	select {
	case <-g.stale:
		return false
	default:
	}
	return c.catchUp.Load() == 0 && reflect.DeepEqual(me, g.claim) && slices.Equal(members, g.by) &&
		!slices.ContainsFunc(members, func(id string) bool { return !c.trans.Connected(id) })
}

// claim returns this process's current claim.
func (c *claimant) claim(r *raft.Raft) claim {
	last := r.LastIndex()
	me := claim{
		Process: c.arbiter.self(), Term: r.CurrentTerm(), Last: last, Commit: min(c.Node.CommitIndex(), last),
		NeedsLeader: c.needsLeader, CatchUpTo: c.catchUp.Load(), Reset: c.candidate.Load() != nil,
	}
	if me.CatchUpTo == unknownIndex {
		me.CatchUpTo = 0
	}
	me.Starts, me.Instances = c.arbiter.ownHistory()
	return me
}

// sendClaims sends a claim to several members concurrently and returns their verdicts. It waits for
// all calls to finish, but returns early if the optional enough callback returns true.
func (c *claimant) sendClaims(me claim, ids []string, enough func(map[string]verdict) bool) map[string]verdict {
	type reply struct {
		id  string
		v   verdict
		err error
	}
	ctx, cancel := context.WithTimeout(c.Ctx, claimTimeout)
	defer cancel()
	replies := make(chan reply, len(ids))
	for _, id := range ids {
		go func() {
			v, err := c.sendClaim(ctx, id, me)
			replies <- reply{id, v, err}
		}()
	}
	verdicts := map[string]verdict{}
	for range ids {
		r := <-replies
		if r.err == nil {
			verdicts[r.id] = r.v
		}
		if enough != nil && enough(verdicts) {
			break
		}
	}
	return verdicts
}

// sendClaim sends a claim to one member. Connecting is limited to one heartbeat timeout, so that an
// absent member does not use up the whole claim timeout.
func (c *claimant) sendClaim(ctx context.Context, id string, me claim) (v verdict, err error) {
	dialCtx, cancel := context.WithTimeout(ctx, c.Heartbeat)
	err = c.trans.Connect(dialCtx, id)
	cancel()
	if err != nil {
		return v, err
	}
	if me.NeedsLeader || c.catchUp.Load() == unknownIndex {
		me.History = c.History.Summary()
	}
	v, err = topicClaim.Call(ctx, rpc.ByID(c.trans), id, me)
	if err == nil && me.History == nil && (v.Behind || v.Commit > me.Last && c.isOnlyVoter()) {
		// Ask again with the history, because an objection from a member with another history does not count.
		me.History = c.History.Summary()
		v, err = topicClaim.Call(ctx, rpc.ByID(c.trans), id, me)
	}
	// Ignore the commit index of an old copy of a removed voter, which may lead a cluster of its own.
	if v.Foreign && !slices.Contains(c.voters(), id) {
		v.LeaderCommit = 0
	}
	if errors.Is(err, transport.ErrUnknownKind) { // older versions do not check claims
		return verdict{Persisted: true}, nil
	}
	return v, err
}

// withCallers returns ids plus the members that connected recently, because this node's
// configuration may be stale.
func (c *claimant) withCallers(ids []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Clone(ids)
	for id, at := range c.callers {
		if time.Since(at) > claimTimeout {
			delete(c.callers, id)
		} else if !slices.Contains(ids, id) {
			all = append(all, id)
		}
	}
	return all
}

// agreeing returns the voters that responded without objecting.
func agreeing(verdicts map[string]verdict, voters []string) (approvers []string) {
	for _, id := range voters {
		if v, ok := verdicts[id]; ok && v.Rival == nil && !v.Behind {
			approvers = append(approvers, id)
		}
	}
	return approvers
}

// leaderVerdict returns the member that responded as leader, and its commit index.
func leaderVerdict(verdicts map[string]verdict) (id string, commit uint64) {
	for from, v := range verdicts {
		if v.LeaderCommit > commit {
			id, commit = from, v.LeaderCommit
		}
	}
	return id, commit
}

// handleVerdicts acts on the responses to a claim and reports whether this process may proceed.
func (c *claimant) handleVerdicts(r *raft.Raft, me Process, verdicts map[string]verdict) bool {
	var other *Process
	behind, alone, last := false, c.isOnlyVoter(), r.LastIndex()
	for _, v := range verdicts {
		if v.Rival != nil {
			other = v.Rival
		}
		behind = behind || v.Behind || alone && v.Commit > last
		c.arbiter.raiseStarts(v.Starts)
	}
	switch {
	case other != nil:
		c.yield(me, *other)
		return false
	case behind && alone && !c.isJoining():
		c.Fail(fmt.Errorf("data dir %s is an older copy of node %s that predates the other members, so it cannot catch up; run raftkv members remove %s against another member, then restart this node with an empty --data-dir and --join",
			c.Dir.Path(), c.NodeID, c.NodeID))
		return false
	case behind:
		c.setCatchUp(unknownIndex)
		c.warned.Do(func() {
			c.Log.Warn("data directory is an older copy; this node will not vote until it has caught up with a leader; if no leader is elected, start the other members")
		})
	case c.catchUp.Load() == unknownIndex && isObjectionWithdrawn(verdicts, c.otherVoters()):
		c.setCatchUp(0)
	}
	c.conflictSince = time.Time{}
	return true
}

// isObjectionWithdrawn reports whether all other voters now accept this node's claim, and one of them has another
// history. That voter may be the one that objected earlier, before the histories diverged. It would never help to
// confirm a leader, so this node must stop waiting to catch up with one.
func isObjectionWithdrawn(verdicts map[string]verdict, voters []string) bool {
	return len(agreeing(verdicts, voters)) == len(voters) && slices.ContainsFunc(voters, func(id string) bool { return verdicts[id].Foreign })
}

// isJoining reports whether this process started empty and is receiving its log from a leader. If
// it reuses the ID of the bootstrap node, it appears as the only voter early in the log.
func (c *claimant) isJoining() bool {
	return !c.Node.HadLog() && c.Node.Identity().State == datadir.Joiner
}

func (c *claimant) isOnlyVoter() bool {
	voters := c.voters()
	return len(voters) == 1 && voters[0] == c.NodeID
}

// yield exits this process if other wins the conflict. An admitted process beats one that is not
// admitted; otherwise the lower instance ID wins.
func (c *claimant) yield(me, other Process) {
	if c.conflictSince.IsZero() {
		c.conflictSince = time.Now()
	}
	wins := me.Instance < other.Instance
	if me.Admitted != other.Admitted {
		wins = me.Admitted
	}
	if !wins && time.Since(c.conflictSince) > rivalGrace {
		c.Fail(fmt.Errorf("another process runs as node %s of this cluster, at %s, using a copy of this data dir; delete %s, or stop the other process and restart this one",
			c.NodeID, other.Addr, c.Dir.Path()))
	}
}

// setCatchUp suspends this node's vote until it knows that index is committed. Zero restores the
// vote, and unknownIndex means that a leader has yet to supply the index.
func (c *claimant) setCatchUp(index uint64) {
	if c.catchUp.Swap(index) != index {
		c.arbiter.saveCatchUp(index)
		c.Behind(index > 0)
	}
}
