package route

import (
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// While a node is cut off, its clients time out and continue on other connections. TCP still retransmits what they sent
// before, and delivers it when the network heals. Such a write could, for example, release a lock that its sender has
// acquired again. So for as long as retransmissions can arrive, a connection from before the outage must not write. The
// clients of a former master are disconnected at any later write too, as Sentinel would disconnect them.

var errCutOff = &api.UnavailableError{
	Err: api.ErrNoLeader, Cause: "this node was cut off after the connection opened; connect again",
}

const (
	// TCP doubles its pause after each retransmission, so the next one comes within the length of the outage.
	maxRetransmitPause = 2 * time.Minute
	// detectionTime is how much earlier than its outage a node may have been cut off.
	detectionTime = 2 * time.Second
)

// outages counts the periods in which this node knew no leader for as long as a command waits for one.
type outages struct {
	begun     atomic.Uint64
	failovers atomic.Uint64 // outages that another node ended as leader
	// settledAt is when the last retransmissions will have arrived. It is nil during an outage.
	settledAt atomic.Pointer[time.Time]

	// These belong to the caller of ObserveLeader.
	since   time.Time // when the leader was lost; zero while one is known
	counted bool      // the current period is included in begun
}

// outageCounts holds the counts of outages at some point of a connection. It is the zero value without a connection.
type outageCounts struct {
	connected        bool
	begun, failovers uint64
}

func (o *outages) counts() outageCounts {
	return outageCounts{true, o.begun.Load(), o.failovers.Load()}
}

// settled reports whether all that clients have sent during the last outage has arrived.
func (o *outages) settled() bool {
	at := o.settledAt.Load()
	return at != nil && time.Now().After(*at)
}

// ObserveLeader updates the count of outages. One goroutine must call it when the leader changes, and regularly while there is none.
func (c *Config) ObserveLeader(self, known bool) {
	switch o := &c.outages; {
	case known:
		if o.counted && !self {
			o.failovers.Add(1)
		}
		if o.counted {
			o.settledAt.Store(new(time.Now().Add(min(time.Since(o.since)+detectionTime, maxRetransmitPause))))
		}
		o.since, o.counted = time.Time{}, false
	case o.since.IsZero():
		o.since = time.Now()
	case !o.counted && time.Since(o.since) >= c.Wait():
		o.counted = true
		o.settledAt.Store(nil)
		o.begun.Add(1)
	}
}

// WasCutOff reports whether this node would propose or forward a write, but has had an outage since the client connected.
// If so, the caller must first wait for a leader and call ConfirmWrite.
func (r *Route) WasCutOff() bool {
	if !r.outageBegunSince(r.outlived) {
		return false
	}
	_, self, _ := r.cfg.Topology.Leader()
	return self || r.Forwards()
}

// ConfirmRoutedWrite is like ConfirmWrite, for a write that may go to another group. It refuses the write even if this
// node was elected again, because the client may have continued through a node of another group. The caller does not
// wait for a leader, because other groups must stay writable while this one is down.
func (r *Route) ConfirmRoutedWrite() error {
	if r.outageBegunSince(r.opened) && !r.cfg.outages.settled() {
		r.misrouted = true
		return errCutOff
	}
	if !r.outageBegunSince(r.outlived) {
		return nil
	}
	return r.ConfirmWrite()
}

// outageBegunSince reports whether an outage has begun since the counts were taken. It returns false for a routed
// session, because the node that routes the command has already checked.
func (r *Route) outageBegunSince(then outageCounts) bool {
	return then.begun != r.cfg.outages.begun.Load() && then.connected && !r.port.Routed
}

// ConfirmWrite returns an error if the client may have given up on its write, and written through another leader. The
// connection is then closed after the reply.
func (r *Route) ConfirmWrite() error {
	o := &r.cfg.outages
	now := o.counts()
	_, self, _ := r.cfg.Topology.Leader()
	otherLeader := !self || r.outlived.failovers != now.failovers
	if otherLeader && (r.found.master && r.Forwards() || !o.settled()) {
		r.misrouted = true
		return errCutOff
	}
	r.outlived = now
	return nil
}
