package cloneguard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	claimPause = 500 * time.Millisecond // between two claims
	sameAgain  = 2 * time.Second        // between two claims that say the same
	claimAgain = 20 * time.Millisecond  // between the first ones of a process that was not let in
	// rivalPatience is how long another process must be in the way before this one ends. The
	// other one may be about to end itself.
	rivalPatience = time.Second
)

// claimant claims this node's place for this process. Only watch uses the fields that have no
// other guard.
type claimant struct {
	*shared
	starts *starts

	reachable time.Time     // since when others can call this process
	call      chan struct{} // signals that another member has connected
	asks      bool          // see claim.Asks
	rivalry   time.Time     // since when another process is in the way
	warned    logadapter.OnceAMinute

	granted grant // the last claim, if all members have written it down

	leaderless time.Time // since when there could be an heir; see inherit

	mu      sync.Mutex
	callers map[string]time.Time // guarded by mu; members that have connected, and when
}

// grant is a claim that some members have written down. It need not be repeated for a while.
type grant struct {
	claim claim
	by    []string
	stale <-chan struct{}
}

func newClaimant(s *shared, judge *starts) *claimant {
	return &claimant{shared: s, starts: judge, call: make(chan struct{}, 1), callers: map[string]time.Time{}}
}

// watch claims this node's place. After that it regularly tells the others how far its
// log is.
func (c *claimant) watch() {
	c.reachable = time.Now()
	wait := claimAgain
	for c.Ctx.Err() == nil {
		changed := c.Changed.C()
		r := c.Node.Raft()                                       // loaded once: it becomes nil again if a pending join is abandoned
		if r == nil || c.Node.Identity().State == datadir.Left { // it is not a member of a cluster
			select {
			case <-changed:
			case <-c.Ctx.Done():
			}
			continue
		}
		c.starts.begin()
		if !c.trans.Admitted() {
			c.enter(r)
		}
		if c.trans.Admitted() {
			c.tell(r)
			wait = claimPause
		}
		var soon <-chan time.Time
		if wait < claimPause {
			soon = time.After(wait)
		}
		call := c.call
		if c.owes.Load() == math.MaxUint64 {
			// A voter that refuses the claim first connects to this address to check for a rival.
			// Claiming again on that connection would loop without pause.
			call = nil
		}
		select {
		case <-soon:
			wait = min(2*wait, claimPause)
		case <-c.Ticker.Next(claimPause):
		case <-call:
			c.granted = grant{}
		case <-c.Ctx.Done():
		}
	}
}

// meet notes that another member has connected. It may not know this start yet.
func (c *claimant) meet(id string) {
	c.mu.Lock()
	c.callers[id] = time.Now()
	c.mu.Unlock()
	select {
	case c.call <- struct{}{}:
	default:
	}
}

// witnesses returns how many other voters must agree. Any two groups of that size share a
// voter, and each group shares one with every majority that this node was part of.
func witnesses(voters int) int { return voters - voters/2 }

// enter asks the other voters to let this process in. Enough of them must say that it is
// the only process of its node and has everything that the node ever had, and must have
// saved that. If not enough of them answer, but nobody objects, a majority together with
// this node is enough: otherwise they could elect nobody. The leader's confirmation is
// enough, too.
func (c *claimant) enter(r *raft.Raft) {
	voters := c.otherVoters()
	if len(voters) == 0 && c.Node.HadLog() {
		c.listen()
	}
	enough, least := min(witnesses(len(voters)+1), len(voters)), (len(voters)+1)/2
	me := c.claim(r)
	said := c.claimFrom(me, c.andCallers(voters), func(said map[string]verdict) bool {
		if _, upTo := aLeader(said); c.owes.Load() > 0 {
			return upTo > 0
		}
		return enough > 0 && len(agreeing(said, voters)) >= enough
	})
	if !c.heed(r, me.Process, said) {
		return
	}
	c.inherit(said)
	yes := agreeing(said, voters)
	if me.Anew = c.heir.Load() != nil; me.Anew {
		yes = voters
	}
	if c.asks = c.owes.Load() == math.MaxUint64 || len(yes) < least; c.asks {
		leader, upTo := aLeader(said)
		if upTo == 0 {
			return
		}
		yes = []string{leader}
		c.owe(upTo)
	}
	me.Take, me.Owes = true, c.owes.Load()
	said = c.claimFrom(me, yes, nil)
	for _, id := range yes {
		if !said[id].Kept {
			return
		}
	}
	c.trans.Admit()
	c.Changed.Broadcast()
}

// listen gives others time to call. A node that believes it is the only voter may have a
// copy from before others joined. Then it would lead a second cluster.
func (c *claimant) listen() {
	t := time.NewTimer(time.Until(c.reachable.Add(c.Heartbeat / 4)))
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.call:
	case <-c.Ctx.Done():
	}
}

// tell tells the other members how much of the log this node has. Members that were away
// when it was let in save its start.
func (c *claimant) tell(r *raft.Raft) {
	var members []string
	for _, s := range c.Node.Servers() {
		if string(s.ID) != c.NodeID {
			members = append(members, string(s.ID))
		}
	}
	c.starts.keep()
	me := c.claim(r)
	me.Take = true
	members = c.andCallers(members)
	if c.known(me, members) {
		return
	}
	said := c.claimFrom(me, members, nil)
	c.granted = grant{}
	if !slices.ContainsFunc(members, func(id string) bool { return !said[id].Kept }) {
		c.granted = grant{me, members, c.Ticker.Next(sameAgain)}
	}
	if c.heed(r, me.Process, said) {
		c.inherit(said)
	}
	if _, upTo := aLeader(said); upTo > 0 {
		c.owe(upTo)
	}
	if owes := c.owes.Load(); c.Node.Serves() || owes > 0 && c.Node.CommitIndex() >= owes {
		c.owe(0)
	}
	c.asks = c.owes.Load() == math.MaxUint64
}

// known reports whether these members have just written the same claim down. One that has let
// another process in since, or was restarted, has closed its connection.
func (c *claimant) known(me claim, members []string) bool {
	g := &c.granted
	select {
	case <-g.stale:
		return false
	default:
	}
	return c.owes.Load() == 0 && reflect.DeepEqual(me, g.claim) && slices.Equal(members, g.by) &&
		!slices.ContainsFunc(members, func(id string) bool { return !c.trans.Connected(id) })
}

// claim returns this process's current claim.
func (c *claimant) claim(r *raft.Raft) claim {
	last := r.LastIndex()
	me := claim{
		Process: c.starts.self(), Term: r.CurrentTerm(), Last: last, Commit: min(c.Node.CommitIndex(), last),
		Asks: c.asks, Owes: c.owes.Load(), Anew: c.heir.Load() != nil,
	}
	if me.Owes == math.MaxUint64 {
		me.Owes = 0
	}
	me.Starts, me.Words = c.starts.own()
	return me
}

// claimFrom makes a claim to some members at once. It returns the answers as soon as they are
// enough, or when there will be no more.
func (c *claimant) claimFrom(me claim, ids []string, enough func(map[string]verdict) bool) map[string]verdict {
	type reply struct {
		id  string
		v   verdict
		err error
	}
	ctx, cancel := context.WithTimeout(c.Ctx, claimWait)
	defer cancel()
	replies := make(chan reply, len(ids))
	for _, id := range ids {
		go func() {
			v, err := c.claimFromOne(ctx, id, me)
			replies <- reply{id, v, err}
		}()
	}
	said := map[string]verdict{}
	for range ids {
		r := <-replies
		if r.err == nil {
			said[r.id] = r.v
		}
		if enough != nil && enough(said) {
			break
		}
	}
	return said
}

// claimFromOne makes a claim to one member. A member that takes no connection within a heartbeat
// timeout is away. One that does gets the time to answer.
func (c *claimant) claimFromOne(ctx context.Context, id string, me claim) (v verdict, err error) {
	text, err := json.Marshal(me)
	if err != nil {
		return v, err
	}
	near, cancel := context.WithTimeout(ctx, c.Heartbeat)
	err = c.trans.Reach(near, id)
	cancel()
	if err != nil {
		return v, err
	}
	text, err = c.trans.Call(ctx, id, kindClaim, text)
	if errors.Is(err, transport.ErrUnknownKind) { // an older program, which does not object
		return verdict{Kept: true}, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	return v, err
}

// andCallers adds the members that called just now, because this node's configuration may be old.
func (c *claimant) andCallers(ids []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Clone(ids)
	for id, at := range c.callers {
		if time.Since(at) > claimWait {
			delete(c.callers, id)
		} else if !slices.Contains(ids, id) {
			all = append(all, id)
		}
	}
	return all
}

// agreeing returns the voters that do not object to a claim.
func agreeing(said map[string]verdict, voters []string) (yes []string) {
	for _, id := range voters {
		if v, ok := said[id]; ok && v.Other == nil && !v.Behind {
			yes = append(yes, id)
		}
	}
	return yes
}

// aLeader returns the member that answered as the leader, and how much it had committed.
func aLeader(said map[string]verdict) (id string, upTo uint64) {
	for from, v := range said {
		if v.UpTo > upTo {
			id, upTo = from, v.UpTo
		}
	}
	return id, upTo
}

// heed acts on the answers to a claim, and reports whether this process is the only one
// of its node.
func (c *claimant) heed(r *raft.Raft, me Process, said map[string]verdict) bool {
	var other *Process
	behind, alone, last := false, c.isOnlyVoter(), r.LastIndex()
	for _, v := range said {
		if v.Other != nil {
			other = v.Other
		}
		behind = behind || v.Behind || alone && v.Commit > last
		c.starts.outlive(v.Starts)
	}
	switch {
	case other != nil:
		c.yield(me, *other)
		return false
	case behind && alone && !c.catchesUp():
		c.Fail(fmt.Errorf("data dir %s is an older copy of what node %s had, from before other members joined, and cannot be brought up to date: run RAFT.LEAVE %s at one of them, and start this node with a fresh --data-dir and --join",
			c.Dir.Path(), c.NodeID, c.NodeID))
		return false
	case behind:
		c.owe(math.MaxUint64)
		if c.warned.Due() {
			c.Log.Warn("this data directory is an older copy of what this node had: it has no vote until a leader has brought it up to date; if none can be elected, start the other members")
		}
	}
	c.rivalry = time.Time{}
	return true
}

// catchesUp says that this process gets all of its log from a leader. If it has the id of the cluster's
// founder, it is the only voter at the log's beginning, but will not stay so.
func (c *claimant) catchesUp() bool {
	return !c.Node.HadLog() && c.Node.Identity().State == datadir.Pledged
}

func (c *claimant) isOnlyVoter() bool {
	voters := c.voters()
	return len(voters) == 1 && voters[0] == c.NodeID
}

// yield ends this process if the other one is the node: that is the one that was let in, or else
// the one with the smaller word.
func (c *claimant) yield(me, other Process) {
	if c.rivalry.IsZero() {
		c.rivalry = time.Now()
	}
	stays := me.Word < other.Word
	if me.Admitted != other.Admitted {
		stays = me.Admitted
	}
	if !stays && time.Since(c.rivalry) > rivalPatience {
		c.Fail(fmt.Errorf("another process runs as node %s of this cluster, at %s, from a copy of this data dir or the original of it: only one of them can; remove this one's data dir %s, or stop the other and start this one again",
			c.NodeID, other.Addr, c.Dir.Path()))
	}
}

// owe takes away this node's vote until it knows that this index is committed. 0 gives
// the vote back. The highest number means that only a leader can say which index.
func (c *claimant) owe(index uint64) {
	if c.owes.Swap(index) != index {
		c.starts.owe(index)
		c.Behind(index > 0)
	}
}
