package leadership

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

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
	// maxCommitDelay is how long the commit index may stall while entries or proposals are pending, even if the voters
	// make progress. The stall must also last for more than minDelayChecks checks.
	maxCommitDelay = 8 * time.Second
	minDelayChecks = 8
	// A node that gave way avoids leading for minProbation, doubling up to maxProbation.
	minProbation, maxProbation = time.Minute, 16 * time.Minute
)

// A CommitMonitor reports a leader whose heartbeats reach a majority, but which commits nothing. Raft would keep such a
// leader forever. The monitor also keeps a former bad leader on probation. See DESIGN.md.
type CommitMonitor struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger
	Trans *transport.Transport

	Acks      Acks
	Candidacy *replica.Candidacy
	Health    *peer.CommitHealth
	Peers     Peers
	// Queued returns the number of proposals that wait for the next entry.
	Queued func() int

	failedIn atomic.Uint64 // see PutOnProbation

	// Owned by Run.
	term         uint64                    // in which voters was recorded
	voters       map[string]*voterProgress // the voters that lack entries
	commit       commitProgress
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

	// poll receives the result of the poll in flight, which is nil if that poll fails. The channel itself is nil if no
	// poll is in flight.
	poll   chan *peer.Progress
	answer *peer.Progress // the result of the latest poll
}

// commitProgress is the leader's record of its commit index.
type commitProgress struct {
	index  uint64
	since  time.Time // when index changed, or no entry was pending
	checks int       // checks since then
}

// observe records the commit index, and reports whether it has stalled for too long while work is pending.
func (c *commitProgress) observe(index uint64, pending bool) (overdue bool) {
	if index != c.index || !pending || c.since.IsZero() {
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
			index, last := r.Raft.CommitIndex(), r.LastIndex()
			unproposed := m.Queued() > 0 && m.State.Applied.Index.Load() >= last
			stalled = m.commit.observe(index, index < last || unproposed) || stalled
		}
		m.publish(stuck, stalled)
		m.updateProbation()
	}
}

// check returns the voters for Health.Stuck, and reports whether too few voters make progress to commit the
// log up to last.
func (m *CommitMonitor) check(last uint64) (stuck []string, stalled bool) {
	voters := m.State.Voters()
	working := len(voters)
	for _, id := range m.updateAcks(voters, last) {
		v := m.voters[id]
		v.checks++
		v.idleChecks++
		m.poll(id, v)
		idle := v.isStuck(m.stuckTimeout())
		if idle {
			working--
		}
		if v.answer != nil && (idle && canStore(*v.answer) || m.failsToInstall(id, *v.answer)) {
			stuck = append(stuck, id)
		}
	}
	return stuck, working <= len(voters)/2
}

// poll records the result of a voter's last poll, if that has ended, and starts the next one. It does not wait, so a
// voter that is down does not delay the checks of the others.
func (m *CommitMonitor) poll(id string, v *voterProgress) {
	if v.poll != nil {
		select {
		case v.answer = <-v.poll:
		default:
			return
		}
	}
	if v.answer != nil {
		v.observe(v.answer.Intake)
	}
	result := make(chan *peer.Progress, 1)
	v.poll = result
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, m.stuckTimeout()/2)
	go func() {
		defer close(result)
		defer cancel()
		if p, err := m.Peers.FetchProgress(ctx, id); err == nil {
			result <- &p
		}
	}()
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
	m.Health.SetStuck(stuck)
	if was := m.Health.Stalled.Swap(stalled); stalled && !was {
		m.State.Changed.Broadcast()
		m.Log.Warn("cannot commit: a majority of the voters stores no entries; check their disks, and the network for loss of large packets (MTU)")
	}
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
