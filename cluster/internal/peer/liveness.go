package peer

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
)

// Liveness caches which members respond, so that CLUSTER SLOTS never waits for the network.
type Liveness struct {
	shuttingDown atomic.Bool // this node has announced its shutdown

	mu            sync.Mutex
	contacts      map[string]contact          // guarded by mu; last response of each member not known to be down
	mismatched    map[string]replica.Network  // guarded by mu; members with a different network setting
	stopping      map[string]bool             // guarded by mu; members that announced a shutdown
	errs          map[string]error            // guarded by mu; error from the last poll, if it failed
	timeouts      map[string]int              // guarded by mu; consecutive timeouts
	reconnectErrs map[string]error            // guarded by mu; responsive members to which new connections fail
	info          map[string]peerInfo         // guarded by mu; kept while the member is down
	memory        map[string]api.MemoryLimits // guarded by mu; from the last poll
}

// peerInfo is what a member last reported about itself.
type peerInfo struct {
	at        time.Time // time of the report, or of the first failed poll if there was none
	lastIndex uint64
	ports     api.Ports
	priority  int
	oldBinary bool
	roundTrip time.Duration // of the fastest recent poll; 0 if unknown
	trips     recentTrips
	distance  time.Duration // see Distance
	writeTime time.Duration // the longer of Progress.WriteTime and Progress.LastWrites
	polledUs  time.Time     // the member's latest poll of this node since it stopped responding
}

// contact is a successful poll of a member.
type contact struct {
	at          time.Time
	serves      bool // false for a diverged member
	diskFull    bool
	deleteLimit int64 // the local Disk.Appended at which a full member has no space for deletes
	progress    Progress
	missedAt    time.Time // when the first unanswered poll since then was sent; zero if there was none
}

const (
	pollInterval = 250 * time.Millisecond
	// PollTimeout is how long a member has to respond to a poll.
	PollTimeout = api.ResponseTimeout
	// retryTimeout replaces PollTimeout after a timeout, so that a round trip of about PollTimeout can be measured.
	retryTimeout = PollTimeout * 3 / 2
	// livenessTTL is how long a member is considered alive after its last response. It tolerates
	// two late responses.
	livenessTTL = 2 * time.Second
)

// recordResponse records a successful poll.
func (l *Liveness) recordResponse(id string, p Progress) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.contacts == nil {
		l.contacts, l.stopping = make(map[string]contact), make(map[string]bool)
	}
	delete(l.errs, id)
	delete(l.timeouts, id)
	l.contacts[id] = contact{time.Now(), !p.Diverged, p.DiskFull, p.appended + p.DeleteAllowance, p, time.Time{}}
	l.stopping[id] = p.Ending
	t := peerInfo{at: time.Now(), lastIndex: p.Last, priority: p.Priority, oldBinary: p.Ports == nil}
	t.trips, t.writeTime = l.info[id].trips.with(p.roundTrip), max(p.WriteTime, p.LastWrites)
	t.distance = t.trips.distance(l.info[id].distance)
	if t.roundTrip = l.info[id].roundTrip; p.roundTrip > 0 { // the estimate rises slowly and falls immediately
		t.roundTrip = min(p.roundTrip, cmp.Or(t.roundTrip+t.roundTrip/64, p.roundTrip))
	}
	if p.Ports != nil {
		t.ports = *p.Ports
	}
	l.setInfoLocked(id, t)
}

// RecordHint adopts the leader's information about members that this node has not polled yet.
func (l *Liveness) RecordHint(members []api.MemberStatus) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range members {
		if _, ok := l.info[m.ID]; !ok {
			l.setInfoLocked(m.ID, peerInfo{at: time.Now().Add(-m.Heard.Ago), lastIndex: m.Heard.Index, ports: m.Ports, oldBinary: m.Older})
		}
	}
}

func (l *Liveness) setInfoLocked(id string, t peerInfo) {
	if l.info == nil {
		l.info = make(map[string]peerInfo)
	}
	l.info[id] = t
}

// Status returns a member's cached status. A member that announced a shutdown is reported as
// missed, so clients are not sent there.
func (l *Liveness) Status(id string) api.MemberStatus {
	m := api.MemberStatus{Alive: l.Alive(id)}
	l.mu.Lock()
	defer l.mu.Unlock()
	m.Missed = l.errs[id] != nil || l.stopping[id]
	if t, ok := l.info[id]; ok {
		m.Heard, m.Ports, m.Older = api.LastResponse{Ago: time.Since(t.at), Index: t.lastIndex}, t.ports, t.oldBinary
	}
	return m
}

// RecordFailure records a failed poll. If down is set, as after a refused or closed connection, the
// member is marked down immediately. After a timeout, it is marked down only once livenessTTL has
// passed.
func (l *Liveness) RecordFailure(id string, why error, down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.errs == nil {
		l.errs, l.timeouts = make(map[string]error), make(map[string]int)
	}
	l.errs[id] = why
	if _, ok := l.info[id]; !ok {
		l.setInfoLocked(id, peerInfo{at: time.Now()})
	}
	if down {
		delete(l.contacts, id)
		delete(l.timeouts, id)
		return
	}
	l.timeouts[id]++
	if c, ok := l.contacts[id]; ok && c.missedAt.IsZero() {
		c.missedAt = time.Now().Add(-PollTimeout)
		l.contacts[id] = c
	}
}

// MayBeAlive reports whether a member has responded before, and has since neither exited nor left polls
// unanswered for livenessTTL. Unlike Alive, it does not count the time between the rare polls of an idle
// cluster as silence, and it includes a diverged member.
func (l *Liveness) MayBeAlive(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, ok := l.contacts[id]
	return ok && (c.missedAt.IsZero() || time.Since(c.missedAt) < livenessTTL)
}

// recordInbound records a poll by a member. It counts only while the member does not respond, so that
// the last poll before a crash is no sign of life.
func (l *Liveness) recordInbound(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t, ok := l.info[id]; ok && l.errs[id] != nil && !errors.As(l.errs[id], new(*OldBinaryError)) {
		t.polledUs = time.Now()
		l.info[id] = t
	}
}

// PollsUs reports whether an unresponsive member keeps polling this node.
func (l *Liveness) PollsUs(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.info[id].polledUs) < livenessTTL
}

// timedOut reports whether a member's last poll has timed out.
func (l *Liveness) timedOut(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.timeouts[id] > 0
}

// hung reports whether a member has been unresponsive for livenessTTL. It requires two consecutive
// timeouts, because a single one may mean that this process was paused. A member that is applying a
// slow entry still responds.
func (l *Liveness) hung(id string) bool {
	_, recent := l.LastContact(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	return !recent && l.timeouts[id] >= 2
}

// setReconnectErrors replaces the list of members to which a new connection fails.
func (l *Liveness) setReconnectErrors(errs map[string]error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reconnectErrs = errs
}

// unreachable returns the errors for members that are down or reject new connections.
func (l *Liveness) unreachable(members []raft.Server) (errs map[string]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range members {
		id := string(s.ID)
		err := l.reconnectErrs[id]
		if l.errs[id] != nil && time.Since(l.contacts[id].at) >= livenessTTL {
			err = l.errs[id]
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

// ConnectErrors is like unreachable, given members that have just been polled. A member that
// responded is listed only if it rejects new connections, since its cached poll error is stale.
func (l *Liveness) ConnectErrors(polled []api.MemberStatus) map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	errs := map[string]string{}
	for _, m := range polled {
		err := l.reconnectErrs[m.ID]
		if !m.Reachable && l.errs[m.ID] != nil {
			err = l.errs[m.ID]
		}
		if err != nil {
			errs[m.ID] = err.Error()
		}
	}
	return errs
}

// runsOldBinary reports whether a member's last answer came from a binary that is too old.
func (l *Liveness) runsOldBinary(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var old *OldBinaryError
	return errors.As(l.errs[id], &old)
}

// failureReason describes why a member is unresponsive.
func (l *Liveness) failureReason(id string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.errs[id] == nil {
		return "no response"
	}
	return l.errs[id].Error()
}

// ConnRefused reports whether the last poll of a member failed with a refused connection.
func (l *Liveness) ConnRefused(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Is(l.errs[id], syscall.ECONNREFUSED)
}

// newMismatch reports whether a member's network setting differs from this node's and has not been
// reported before. Older binaries do not send the setting.
func (l *Liveness) newMismatch(id string, theirs, ours replica.Network) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if theirs == ours || theirs == "" {
		delete(l.mismatched, id)
		return false
	}
	if l.mismatched == nil {
		l.mismatched = make(map[string]replica.Network)
	}
	was := l.mismatched[id]
	l.mismatched[id] = theirs
	return was != theirs
}

// Alive reports whether a member responded recently and serves clients.
func (l *Liveness) Alive(id string) bool {
	s, ok := l.LastContact(id)
	return ok && s.serves
}

// LastContact returns a member's last response and reports whether it is recent.
func (l *Liveness) LastContact(id string) (contact, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, ok := l.contacts[id]
	return s, ok && time.Since(s.at) < livenessTTL
}

// LastProgress returns the progress in a member's last response and reports whether it is recent.
func (l *Liveness) LastProgress(id string) (Progress, bool) {
	c, recent := l.LastContact(id)
	return c.progress, recent
}

// RoundTrip returns the duration of a member's fastest recent poll, or 0 if there was none.
func (l *Liveness) RoundTrip(id string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.info[id].roundTrip
}

// Busy reports whether a member responded recently, with Progress.Busy set.
func (p *Monitor) Busy(id string) bool {
	c, recent := p.Liveness.LastContact(id)
	return recent && c.progress.Busy
}

// QuorumRoundTrip returns the round trip to the nearest quorum of responsive voters, or 0 if it is unknown.
func (p *Monitor) QuorumRoundTrip() time.Duration {
	others := p.State.OtherVoters()
	var trips []time.Duration
	for _, id := range others {
		if _, recent := p.Liveness.LastContact(id); recent {
			trips = append(trips, p.Liveness.RoundTrip(id))
		}
	}
	needed := (len(others) + 1) / 2
	if needed == 0 || len(trips) < needed {
		return 0
	}
	slices.Sort(trips)
	return trips[needed-1]
}

// Outranks reports whether any responsive member has a leader priority above the given one.
func (l *Liveness) Outranks(priority int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id := range l.contacts {
		if l.info[id].priority > priority {
			return true
		}
	}
	return false
}

// isStopping reports whether a member has announced a shutdown.
func (l *Liveness) isStopping(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stopping[id]
}
