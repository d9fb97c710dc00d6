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

// peers asks the other nodes for their progress, and tells them this node's.
type peers struct {
	*core
	disk      *diskState
	diverged  *diverged
	lifecycle *lifecycle
	recent    *recent
	claims    *cloneguard.Claims
	// dropFeeds ends what this node holds, as the leader, for the nodes for which gone returns true.
	dropFeeds func(gone func(id string) bool)

	liveness  liveness
	referrals referrals
}

// progress is what a node tells the others about its state.
type progress struct {
	Role        api.Role
	Term        uint64
	Last        uint64  // the last index in its log; a leader may still be writing it
	Commit      uint64  // the last index that it has and knows to be committed
	LastContact int64   // ms since it heard from the leader; 0 on the leader
	Short       bool    // its disk is nearly full, or hangs
	Diverged    bool    // its state differs from the others'
	Ending      bool    // it was told to stop
	Network     Network // the network whose timeouts it uses; empty from an older version
	Knows       uint64  // the newest cluster version that its program knows; 0 if it does not say
	Snapshot    snapshotState
	Waits       bool       `json:",omitempty"` // it has no vote yet (claimant)
	Ports       *api.Ports `json:",omitempty"` // nil from an older version
	// Busy reports that it is applying a slow entry, or is replaying its log after a start.
	Busy bool `json:",omitempty"`
	// Unreachable has the members that it cannot connect to, with the errors.
	Unreachable map[string]string `json:",omitempty"`
}

// question is what a node may say when it asks for another's progress. An older program's question
// is empty, or only its progress.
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
			return api.Leader // of one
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
		return api.Learner // it has just joined, and does not know its cluster yet
	}
	return api.Follower
}

// askProgress asks a node for its progress. A node whose binary is too old for the cluster can apply
// nothing, so its answer comes with an *oldBinaryError.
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

// askVoters asks the other voters for their progress. The result has those that answer.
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

// fittest returns the other voter that should get leadership, and how far it is. id is "" if no
// voter answers that may lead.
func (p *peers) fittest(ctx context.Context) (id string, its progress) {
	ctx, cancel := context.WithTimeout(ctx, roundWait)
	defer cancel()
	return fittestOf(p.askVoters(ctx))
}

// fittestOf chooses among the voters whose state is right. Those with disk space come first, and
// among them the one with the longest log.
func fittestOf(voters map[string]progress) (best string, of progress) {
	for id, p := range voters {
		better := best == "" || of.Short && !p.Short || of.Short == p.Short && p.Last > of.Last
		if !p.Diverged && better {
			best, of = id, p
		}
	}
	return best, of
}

// round asks all other members at once.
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

// allThere reports whether every other member answered the last question, and nothing says that
// one has gone since. A member that hangs keeps its connections, but is soon missed as a leader.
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

// note records something about a member, and signals if clients are told something else now.
func (p *peers) note(id string, record func()) {
	before := p.liveness.status(id)
	record()
	after := p.liveness.status(id)
	if before.Heard = after.Heard; before != after {
		p.changed.Broadcast()
	}
}

// takeLeave tells the other members that somebody is stopping this node, so that they do not
// log a warning. It does not wait long for members that do not answer.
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
			told.Go(func() { _, _ = p.trans.Call(ctx, id, kindProgress, text) }) // a member that does not hear it logs a warning
		}
	}
	told.Wait()
}

// answer tells another node how far this one is. A node that is about to end says so in its
// question.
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

// liveness is what this node knows of who answers it. Every CLUSTER SLOTS needs it, so it must be
// there at once. A loop asks the other members.
type liveness struct {
	ending atomic.Bool // this node has announced that it stops

	mu       sync.Mutex
	answered map[string]sign    // guarded by mu; each member's last answer, without members that are gone
	odd      map[string]Network // guarded by mu; the networks of members that run with other timeouts
	parted   map[string]bool    // guarded by mu; members that announced that they stop
	why      map[string]error   // guarded by mu; the error that came instead of a member's last answer
	timeouts map[string]int     // guarded by mu; how many questions in a row a member has left unanswered
	redial   map[string]error   // guarded by mu; members that answer, but to which a new connection fails
	told     map[string]told    // guarded by mu; from each member's last answer, also if it is gone
}

// told is what a member said about itself.
type told struct {
	at    time.Time // when; if it has never answered, when it was first missed
	last  uint64
	ports api.Ports
	older bool
}

// sign is a sign of life.
type sign struct {
	at     time.Time
	serves bool // a diverged member answers, but does not serve clients
}

const (
	livenessPause = 250 * time.Millisecond // between two rounds of questions
	livenessAsk   = api.AnswerWait         // the wait for one answer
	// livenessLasts is how long an answer counts, unless something says that the member is
	// gone: two answers may be late.
	livenessLasts = 2 * time.Second
)

// hear records a member's answer.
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

// overhear takes the leader's word for the ports of members that this node has not asked yet.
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

// status returns what is known of a member from its answers. One that has announced that it stops
// takes no more clients.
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

// miss notes that a member did not answer, and why. If a connection was refused or ended, the
// member is gone. Silence says so only after a while.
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

// hangs reports whether a member has been silent for livenessLasts. One timeout is not enough,
// because this node may have been paused itself. A member answers while it applies a slow entry.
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

// unreachable returns the errors of those members that are down or accept no new connection.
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

// reason says why a member does not answer.
func (l *liveness) reason(id string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.why[id] == nil {
		return "no answer"
	}
	return l.why[id].Error()
}

// refuses reports whether nothing listened at a member's address when it was last asked.
func (l *liveness) refuses(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Is(l.why[id], syscall.ECONNREFUSED)
}

// differs reports whether a member has begun to run with the timeouts of another network
// than this node's. Older versions do not tell their network.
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

// alive reports whether a member answered lately and serves clients.
func (l *liveness) alive(id string) bool {
	s, ok := l.last(id)
	return ok && s.serves
}

// last returns a member's last sign of life, and whether it still counts.
func (l *liveness) last(id string) (sign, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, ok := l.answered[id]
	return s, ok && time.Since(s.at) < livenessLasts
}

// hasParted reports whether a member announced that it stops.
func (l *liveness) hasParted(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.parted[id]
}
