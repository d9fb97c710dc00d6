package leadership

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	// A voter that lacks entries is stuck once nothing has reached it for stuckTimeouts heartbeat
	// timeouts. That time must span minStuckChecks, so that a pause of this process does not count.
	stuckTimeouts  = 5
	minStuckChecks = 4
	// maxAckDelay is how long a voter may receive data without storing an entry.
	maxAckDelay = 30 * time.Second
	// A voter is reported as stuck once minSnapshotFailures transfers of a snapshot have failed.
	minSnapshotFailures = 2
	// maxCommitDelay is how long the commit index may stand still while entries are pending, even if the
	// voters make progress. That time must span minDelayChecks.
	maxCommitDelay = 8 * time.Second
	minDelayChecks = 8
	// A node that gave way avoids leading for minProbation, doubling up to maxProbation.
	minProbation, maxProbation = time.Minute, 16 * time.Minute
)

// A CommitMonitor makes a leader give way if its heartbeats reach a majority but its entries do not.
// Raft would keep such a leader forever. See DESIGN.md.
type CommitMonitor struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger
	Trans *transport.Transport

	Acks       Acks
	Candidacy  *replica.Candidacy
	Health     *peer.CommitHealth
	Peers      Peers
	Transferer *Transferer

	stuck    atomic.Pointer[[]string] // see Stuck
	failedIn atomic.Uint64            // see PutOnProbation

	// Owned by Run.
	term         uint64                    // in which voters was recorded
	voters       map[string]*voterProgress // the voters that lack entries
	commit       commitProgress
	stalledSince time.Time // zero unless Health.Stalled is set
	probation    backoff
	gaveWayIn    uint64    // the term in which probation began
	lastLeaderAt time.Time // when a leader was last known during probation
}

// voterProgress is the leader's record of a voter that lacks entries.
type voterProgress struct {
	stored     uint64
	storedAt   time.Time // when the voter was last seen to store entries
	intake     transport.Intake
	receivedAt time.Time // when the voter was last seen to receive or store entries
	idleChecks int       // checks since receivedAt
	checks     int       // checks since stored changed
}

// commitProgress is the leader's record of its commit index.
type commitProgress struct {
	index  uint64
	since  time.Time // when index changed, or no entry was pending
	checks int       // checks since then
}

// observe records the commit index and reports whether entries have waited for it for too long.
func (c *commitProgress) observe(index, last uint64) (overdue bool) {
	if index != c.index || index >= last || c.since.IsZero() {
		*c = commitProgress{index: index, since: time.Now()}
	}
	c.checks++
	return c.checks > minDelayChecks && time.Since(c.since) >= maxCommitDelay
}

// Run checks the voters' progress while this node leads. It sends nothing while they have the whole log.
func (m *CommitMonitor) Run() {
	for m.Tasks.Ctx.Err() == nil {
		m.Tasks.Ticker.Await(m.Tasks.Ctx, task.IdleInterval)
		r := m.State.Raft.Load()
		if r == nil {
			continue
		}
		term := r.CurrentTerm()
		leads := r.State() == raft.Leader
		if !leads || term != m.term {
			m.term, m.voters, m.commit = term, nil, commitProgress{}
		}
		var stuck []string
		stalled := false
		if leads {
			stuck, stalled = m.check(r.LastIndex())
			stalled = m.commit.observe(r.Raft.CommitIndex(), r.LastIndex()) || stalled
		}
		m.publish(stuck, stalled)
		if stalled {
			m.giveWay()
		}
		m.updateProbation()
	}
}

// Stuck returns the voters that respond to this leader and report no trouble, but store none of the
// entries that they lack. The caller must not modify the result.
func (m *CommitMonitor) Stuck() []string {
	if ids := m.stuck.Load(); ids != nil {
		return *ids
	}
	return nil
}

// check returns the result for Stuck, and reports whether too few voters make progress to commit the
// log up to last.
func (m *CommitMonitor) check(last uint64) (stuck []string, stalled bool) {
	voters := m.State.Voters()
	silent := m.updateAcks(voters, last)
	if len(silent) == 0 {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, peer.PollTimeout)
	defer cancel()
	answers, errs := m.Peers.FetchAll(ctx, silent)
	working := len(voters)
	for i, id := range silent {
		v := m.voters[id]
		v.checks++
		if v.idleChecks++; errs[i] == nil {
			v.observe(answers[i].Intake)
		}
		idle := v.isStuck(m.stuckTimeout())
		if idle {
			working--
		}
		if errs[i] == nil && (idle && canStore(answers[i]) || m.failsToInstall(id, answers[i])) {
			stuck = append(stuck, id)
		}
	}
	return stuck, working <= len(voters)/2
}

// failsToInstall reports whether a voter that has disk space keeps failing to install a snapshot.
// Its intake does not show that, because each attempt looks like progress.
func (m *CommitMonitor) failsToInstall(id string, p peer.Progress) bool {
	return !p.Short && m.Trans.SnapshotFailures(id) >= minSnapshotFailures
}

// updateAcks returns the other voters that lack entries and have acknowledged none since the previous check.
func (m *CommitMonitor) updateAcks(voters []string, last uint64) (silent []string) {
	var lacking map[string]*voterProgress
	for _, id := range voters {
		stored := m.Acks.StoredBy(id, m.term)
		if id == m.State.ID || stored >= last {
			continue
		}
		v := m.voters[id]
		if v != nil && v.stored == stored {
			silent = append(silent, id)
		} else {
			v = &voterProgress{stored: stored, storedAt: time.Now(), receivedAt: time.Now()}
		}
		if lacking == nil {
			lacking = make(map[string]*voterProgress)
		}
		lacking[id] = v
	}
	m.voters = lacking
	return silent
}

// observe records the voter's intake. An older binary reports none, and is assumed to be receiving.
func (v *voterProgress) observe(intake *transport.Intake) {
	if intake == nil || intake.Storing || *intake != v.intake {
		v.receivedAt, v.idleChecks = time.Now(), 0
	}
	if intake == nil {
		return
	}
	if intake.Storing || intake.Copied != v.intake.Copied {
		v.storedAt = time.Now()
	}
	v.intake = *intake
}

func (v *voterProgress) isStuck(timeout time.Duration) bool {
	return v.idleChecks >= minStuckChecks && time.Since(v.receivedAt) >= timeout ||
		v.checks >= minStuckChecks && time.Since(v.storedAt) >= max(maxAckDelay, timeout)
}

// stuckTimeout follows the network through the election timeout. A leader's heartbeat timeout is fixed.
func (m *CommitMonitor) stuckTimeout() time.Duration {
	conf := m.State.Raft.Load().ReloadableConfig()
	return max(stuckTimeouts*conf.HeartbeatTimeout, 2*conf.ElectionTimeout)
}

// canStore reports whether a voter knows of no reason why it would not store entries.
func canStore(p peer.Progress) bool { return !p.Short && !p.Busy && !p.Waits && !p.Ending }

func (m *CommitMonitor) publish(stuck []string, stalled bool) {
	if !slices.Equal(stuck, m.Stuck()) {
		m.stuck.Store(new(stuck))
	}
	switch was := m.Health.Stalled.Swap(stalled); {
	case !stalled:
		m.stalledSince = time.Time{}
	case !was:
		m.stalledSince = time.Now()
		m.Log.Warn("cannot commit: a majority of the voters stores no entries; check their disks, and the network for loss of large packets (MTU)")
	}
}

// giveWay asks a voter to take over, if there is one that the others can elect without this node.
func (m *CommitMonitor) giveWay() {
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, peer.PollTimeout)
	voters := m.Peers.PollVoters(ctx)
	cancel()
	id := m.pickCandidate(voters)
	if id == "" || !m.State.ReplicatesTo(id, m.term) || m.hasRecovered() {
		return
	}
	m.Log.Warn("giving up leadership, because this node cannot commit", "to", id)
	m.PutOnProbation(m.term)
	m.lastLeaderAt = time.Now()
	m.updateProbation()
	ctx, cancel = context.WithTimeout(m.Tasks.Ctx, m.stuckTimeout())
	defer cancel()
	if err := m.Transferer.offer(ctx, id, m.term); err != nil && m.Tasks.Ctx.Err() == nil {
		m.Log.Warn("cannot transfer leadership; stepping down", "to", id, "error", err)
		m.resign()
	}
}

// resign steps down, so that the others hold a regular election. A voter that is already a candidate, for example,
// ignores TimeoutNow.
func (m *CommitMonitor) resign() {
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	if m.lastLeaderAt = time.Now(); !m.hasRecovered() {
		m.Transferer.Trans.Resign(ctx, m.term)
	}
}

// hasRecovered reports whether the whole log has been committed since the last check.
func (m *CommitMonitor) hasRecovered() bool {
	r := m.State.Raft.Load()
	return r.CommitIndex() >= r.LastIndex()
}

// pickCandidate returns the best of the given voters that can win an election among them, or "". A
// voter that has itself given way is chosen only once the stall has lasted.
func (m *CommitMonitor) pickCandidate(voters map[string]peer.Progress) string {
	quorum := len(m.State.Voters())/2 + 1
	lastResort := time.Since(m.stalledSince) >= 2*m.stuckTimeout()
	candidates := map[string]peer.Progress{}
	for id, p := range voters {
		if p.Term > m.term && p.Role == api.Leader { // this node is about to step down
			return ""
		}
		// A voter in a later term would have deposed this node if Raft requests reached it.
		fit := p.Term <= m.term && canStore(p) && (!p.GaveWay || lastResort) && m.Transferer.backoff.remaining(id) == 0
		if fit && m.supporters(p, voters) >= quorum {
			candidates[id] = p
		}
	}
	id, _ := peer.PickSuccessor(candidates)
	return id
}

// supporters counts the voters, without this node, with which the voter that sent p can elect a leader. A voter
// that this node cannot poll, or that is in a later term, counts even if its log is longer: the candidate then only
// deposes this node, and a regular election follows.
func (m *CommitMonitor) supporters(p peer.Progress, polled map[string]peer.Progress) (count int) {
	for _, id := range m.State.OtherVoters() {
		q, known := polled[id]
		if _, cut := p.Unreachable[id]; !cut && (!known || canStore(q) && (q.Last <= p.Last || q.Term > m.term)) {
			count++
		}
	}
	return count
}

// PutOnProbation records that this node has been a bad leader in term. It may be called from any goroutine.
func (m *CommitMonitor) PutOnProbation(term uint64) { m.failedIn.Store(term) }

// updateProbation keeps a node that gave way from campaigning, unless the others fail to elect a
// leader: it may have entries that they lack. Probation ends if the node becomes the leader again.
func (m *CommitMonitor) updateProbation() {
	if term := m.failedIn.Load(); term > m.gaveWayIn {
		m.gaveWayIn, m.probation, m.lastLeaderAt = term, m.probation.next(minProbation, maxProbation), time.Now()
	}
	if m.probation.remaining() == 0 && !m.Health.GaveWay.Load() {
		return
	}
	if now, known := m.State.LeaderTerm(); known {
		m.lastLeaderAt = time.Now()
		if now.Leader == m.State.ID && now.Term != m.gaveWayIn {
			m.probation.end = time.Now()
		}
	}
	on := m.probation.remaining() > 0
	m.Health.GaveWay.Store(on)
	// The election timeout will not do here. It is suspended while this node campaigns, so it would abstain again
	// between its pre-vote and its vote, and spoil every term.
	wait := stuckTimeouts * m.State.Raft.Load().ReloadableConfig().HeartbeatTimeout
	m.Candidacy.Abstain(replica.GaveWay, on && time.Since(m.lastLeaderAt) < wait)
}
