package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/fsm/feature"
)

// peers polls the other members for their progress and reports this node's own.
type peers struct {
	*core
	disk      *diskState
	diverged  *diverged
	lifecycle *lifecycle
	recent    *recent
	claims    *cloneguard.Claims
	// dropFeeds releases what the leader holds on behalf of nodes for which gone returns true.
	dropFeeds func(gone func(id string) bool)

	liveness  liveness
	referrals referrals
}

// progress is the status that a node reports to its peers. It is encoded as JSON.
type progress struct {
	Role        api.Role
	Term        uint64
	Last        uint64  // last log index; a leader may still be writing it
	Commit      uint64  // highest stored index known to be committed
	LastContact int64   // milliseconds since the leader's last contact; 0 on the leader
	Short       bool    // the disk is nearly full or hung
	Diverged    bool    // the state differs from the rest of the cluster
	Ending      bool    // the node is shutting down
	Network     Network // empty from older binaries
	Knows       uint64  // newest supported cluster version; 0 if unreported
	Snapshot    snapshotState
	Waits       bool       `json:",omitempty"` // the clone guard has not yet allowed the node to vote
	Ports       *api.Ports `json:",omitempty"` // nil from older binaries
	// Busy indicates that the node is applying a slow entry or replaying its log.
	Busy bool `json:",omitempty"`
	// Unreachable maps the members that the node cannot connect to, to the errors.
	Unreachable map[string]string `json:",omitempty"`
}

// progressRequest is the optional body of a progress RPC. Older binaries send nothing, or only
// their progress.
type question struct {
	progress
	Referral *referral `json:",omitempty"`
}

// progress returns this node's own progress.
func (p *peers) progress() progress {
	r := p.raft.Load()
	if r == nil {
		return progress{Role: p.role(), Network: p.cfg.Network, Knows: p.cfg.knows, Ports: &p.cfg.Ports}
	}
	own := progress{Ports: &p.cfg.Ports, Ending: p.liveness.ending.Load(), Role: p.role(), Network: p.cfg.Network, Knows: p.cfg.knows, Waits: !p.claims.Votes(), Snapshot: p.recent.state(), Short: p.disk.Short() || p.disk.hangs(), Diverged: p.diverged.on(), Term: r.CurrentTerm(), Last: r.LastIndex(), Commit: min(r.CommitIndex(), r.LastIndex())}
	own.Busy = p.watchdog.Slow().Index != 0 || p.applied.index.Load() < p.applied.boot.Load()
	own.Unreachable = p.liveness.unreachable(p.servers())
	if own.Role != api.Leader {
		if at := r.LastContact(); !at.IsZero() {
			own.LastContact = time.Since(at).Milliseconds()
		}
	}
	return own
}

// role returns this node's current role.
func (p *peers) role() api.Role {
	if p.identity().State == datadir.Left {
		return api.Removed
	}
	r := p.raft.Load()
	if r == nil {
		if p.lifecycle.alone() {
			return api.Leader // a cluster of one
		}
		return api.Follower
	}
	switch state := r.State(); {
	case p.diverged.on():
		return api.Diverged
	case state == raft.Leader:
		return api.Leader
	case state == raft.Candidate:
		return api.Candidate
	}
	servers := p.servers()
	for _, s := range servers {
		if string(s.ID) == p.cfg.NodeID && s.Suffrage != raft.Voter {
			return api.Learner
		}
	}
	if len(servers) == 0 && p.identity().State == datadir.Pledged && r.State() != raft.Shutdown {
		return api.Learner // just joined; no configuration received yet
	}
	return api.Follower
}

// fetchProgress requests a node's progress. If the node's binary is too old to apply the log, the
// result comes with an *OldBinaryError.
func (p *peers) askProgress(ctx context.Context, id string) (its progress, err error) {
	if id == p.cfg.NodeID {
		return p.progress(), nil
	}
	text, err := p.trans.Call(ctx, id, kindProgress, nil)
	if err == nil {
		err = json.Unmarshal(text, &its)
	}
	if knows, cluster := max(its.Knows, feature.First), p.machine.Version(); err == nil && knows < cluster {
		err = &oldBinaryError{knows, cluster}
	}
	return its, err
}

// pollVoters returns the progress of every other voter that responds.
func (p *peers) askVoters(ctx context.Context) map[string]progress {
	type reply struct {
		id string
		p  progress
		ok bool
	}
	others := p.otherVoters()
	replies := make(chan reply, len(others))
	for _, id := range others {
		go func() {
			its, err := p.askProgress(ctx, id)
			replies <- reply{id, its, err == nil}
		}()
	}
	answered := map[string]progress{}
	for range others {
		if r := <-replies; r.ok {
			answered[r.id] = r.p
		}
	}
	return answered
}

// bestSuccessor returns the best voter to transfer leadership to, and its progress. id is "" if no
// eligible voter responds.
func (p *peers) fittest(ctx context.Context) (id string, its progress) {
	ctx, cancel := context.WithTimeout(ctx, roundWait)
	defer cancel()
	return fittestOf(p.askVoters(ctx))
}

// pickSuccessor picks a voter that has not diverged, preferring free disk space and then the
// longest log.
func fittestOf(voters map[string]progress) (best string, of progress) {
	for id, p := range voters {
		better := best == "" || of.Short && !p.Short || of.Short == p.Short && p.Last > of.Last
		if !p.Diverged && better {
			best, of = id, p
		}
	}
	return best, of
}

// pollAll polls all other members concurrently and records the results.
func (p *peers) round() {
	ctx, cancel := context.WithTimeout(p.ctx, livenessAsk)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range p.servers() {
		if id := string(s.ID); id != p.cfg.NodeID {
			wg.Go(func() {
				its, err := p.askProgress(ctx, id)
				if err == nil && p.liveness.differs(id, its.Network, p.cfg.Network) {
					p.log.Warn("a member runs with another --network; start all of them with the same one, or leaders may change without need",
						"member", id, "network", its.Network, "here", p.cfg.Network)
				}
				p.note(id, func() {
					if err == nil {
						p.liveness.hear(id, its)
					} else {
						p.liveness.miss(id, err, ctx.Err() == nil)
					}
				})
			})
		}
	}
	wg.Wait()
	p.dropFeeds(func(id string) bool { return p.liveness.hangs(id) || !p.configured(id) })
}

// allHealthy reports whether a leader is known and every other member answered the last poll and is
// still connected. A hung member keeps its connections, but a hung leader is soon deposed.
func (p *peers) allThere() bool {
	if _, known := p.reign(); !known {
		return false
	}
	for _, s := range p.servers() {
		if id := string(s.ID); id != p.cfg.NodeID {
			if m := p.liveness.status(id); !m.Alive || m.Missed || !p.trans.Connected(id) {
				return false
			}
		}
	}
	return true
}

// update calls record and signals a change if the member's client-visible status differs afterward.
func (p *peers) note(id string, record func()) {
	before := p.liveness.status(id)
	record()
	after := p.liveness.status(id)
	if before.Heard = after.Heard; before != after {
		p.changed.Broadcast()
	}
}

// announceShutdown notifies the other members of a graceful shutdown, so they do not log warnings.
// It waits only briefly for them.
func (p *peers) takeLeave(ctx context.Context) {
	p.liveness.ending.Store(true)
	text, err := json.Marshal(p.progress())
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, livenessPause)
	defer cancel()
	var told sync.WaitGroup
	for _, s := range p.servers() {
		if id := string(s.ID); id != p.cfg.NodeID && p.liveness.alive(id) {
			told.Go(func() { _, _ = p.trans.Call(ctx, id, kindProgress, text) }) // best effort
		}
	}
	told.Wait()
}

// handleProgress returns this node's progress. The request may carry a shutdown notice or a
// referral.
func (p *peers) answer(from string, text []byte) ([]byte, error) {
	var q question
	if len(text) > 0 && json.Unmarshal(text, &q) == nil {
		if q.Ending {
			p.note(from, func() { p.liveness.hear(from, q.progress) })
		}
		if q.Referral != nil {
			p.referrals.add(*q.Referral, time.Now())
		}
	}
	return json.Marshal(p.progress())
}

// liveness caches which members respond, so that CLUSTER SLOTS never waits for the network.
type liveness struct {
	ending atomic.Bool // this node has announced its shutdown

	mu       sync.Mutex
	answered map[string]sign    // guarded by mu; last response of each member not known to be down
	odd      map[string]Network // guarded by mu; members with a different network setting
	parted   map[string]bool    // guarded by mu; members that announced a shutdown
	why      map[string]error   // guarded by mu; error from the last poll, if it failed
	timeouts map[string]int     // guarded by mu; consecutive timeouts
	redial   map[string]error   // guarded by mu; responsive members to which new connections fail
	told     map[string]told    // guarded by mu; kept while the member is down
}

// peerInfo is what a member last reported about itself.
type told struct {
	at    time.Time // time of the report, or of the first failed poll if there was none
	last  uint64
	ports api.Ports
	older bool
}

// contact is a successful poll of a member.
type sign struct {
	at     time.Time
	serves bool // false for a diverged member
}

const (
	livenessPause = 250 * time.Millisecond
	livenessAsk   = api.AnswerWait
	// livenessTTL is how long a response counts as proof of life. It tolerates two late responses.
	livenessLasts = 2 * time.Second
)

// recordResponse records a successful poll.
func (l *liveness) hear(id string, p progress) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.answered == nil {
		l.answered, l.parted = make(map[string]sign), make(map[string]bool)
	}
	delete(l.why, id)
	delete(l.timeouts, id)
	l.answered[id] = sign{time.Now(), !p.Diverged}
	l.parted[id] = p.Ending
	t := told{at: time.Now(), last: p.Last, older: p.Ports == nil}
	if p.Ports != nil {
		t.ports = *p.Ports
	}
	l.tellLocked(id, t)
}

// recordHint adopts the leader's information about members that this node has not polled yet.
func (l *liveness) overhear(members []api.MemberStatus) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range members {
		if _, ok := l.told[m.ID]; !ok {
			l.tellLocked(m.ID, told{at: time.Now().Add(-m.Heard.Ago), last: m.Heard.Index, ports: m.Ports, older: m.Older})
		}
	}
}

func (l *liveness) tellLocked(id string, t told) {
	if l.told == nil {
		l.told = make(map[string]told)
	}
	l.told[id] = t
}

// status returns a member's cached status. A member that announced a shutdown is reported as
// missed, so clients are not sent there.
func (l *liveness) status(id string) api.MemberStatus {
	m := api.MemberStatus{Alive: l.alive(id)}
	l.mu.Lock()
	defer l.mu.Unlock()
	m.Missed = l.why[id] != nil || l.parted[id]
	if t, ok := l.told[id]; ok {
		m.Heard, m.Ports, m.Older = api.Heard{Ago: time.Since(t.at), Index: t.last}, t.ports, t.older
	}
	return m
}

// recordFailure records a failed poll. down marks the member as down immediately, as after a
// refused or closed connection; a timeout counts only after livenessTTL.
func (l *liveness) miss(id string, why error, gone bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.why == nil {
		l.why, l.timeouts = make(map[string]error), make(map[string]int)
	}
	l.why[id] = why
	if _, ok := l.told[id]; !ok {
		l.tellLocked(id, told{at: time.Now()})
	}
	if gone {
		delete(l.answered, id)
		delete(l.timeouts, id)
	} else {
		l.timeouts[id]++
	}
}

// hung reports whether a member has been unresponsive for livenessTTL. It requires two timeouts,
// because this node may have been paused itself. A member that is applying a slow entry still
// responds.
func (l *liveness) hangs(id string) bool {
	_, recent := l.last(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	return !recent && l.timeouts[id] >= 2
}

// setReconnectErrors replaces the list of members to which a new connection fails.
func (l *liveness) setReconnectErrors(errs map[string]error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.redial = errs
}

// unreachable returns the errors for members that are down or reject new connections.
func (l *liveness) unreachable(members []raft.Server) (errs map[string]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range members {
		id := string(s.ID)
		err := l.redial[id]
		if l.why[id] != nil && time.Since(l.answered[id].at) >= livenessLasts {
			err = l.why[id]
		}
		if err == nil {
			continue
		}
		if errs == nil {
			errs = make(map[string]string)
		}
		errs[id] = err.Error()
	}
	return errs
}

// runsOldBinary reports whether a member's last answer came from a binary that is too old.
func (l *liveness) runsOldBinary(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var old *oldBinaryError
	return errors.As(l.why[id], &old)
}

// reason describes why a member is unresponsive.
func (l *liveness) reason(id string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.why[id] == nil {
		return "no answer"
	}
	return l.why[id].Error()
}

// connRefused reports whether the last poll of a member failed with a refused connection.
func (l *liveness) refuses(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Is(l.why[id], syscall.ECONNREFUSED)
}

// newMismatch reports whether a member's network setting differs from this node's and has not been
// reported before. Older binaries do not send the setting.
func (l *liveness) differs(id string, its, ours Network) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if its == ours || its == "" {
		delete(l.odd, id)
		return false
	}
	if l.odd == nil {
		l.odd = make(map[string]Network)
	}
	was := l.odd[id]
	l.odd[id] = its
	return was != its
}

// alive reports whether a member responded recently and serves clients.
func (l *liveness) alive(id string) bool {
	s, ok := l.last(id)
	return ok && s.serves
}

// lastContact returns a member's last response and reports whether it is recent.
func (l *liveness) last(id string) (sign, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, ok := l.answered[id]
	return s, ok && time.Since(s.at) < livenessLasts
}

// isStopping reports whether a member has announced a shutdown.
func (l *liveness) hasParted(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.parted[id]
}
