package route

import (
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// While a leader is cut off, its clients time out and continue at the new leader. TCP still retransmits what they
// sent before, and delivers it when the network heals. Forwarding such a write could, for example, release a lock
// that its sender has acquired again. Sentinel prevents that by disconnecting the clients of a former master.

var errFormerMaster = &api.UnavailableError{
	Err: api.ErrNoLeader, Cause: "this node was cut off and replaced after the connection opened; connect again",
}

// outages counts the periods in which this node knew no leader for as long as a command waits for one.
type outages struct {
	begun     atomic.Uint64
	failovers atomic.Uint64 // outages that another node ended as leader

	// These belong to the caller of ObserveLeader.
	since   time.Time // when the leader was lost; zero while one is known
	counted bool      // the current period is included in begun
}

// ObserveLeader updates the count of outages. One goroutine must call it when the leader changes, and regularly while there is none.
func (c *Config) ObserveLeader(self, known bool) {
	switch o := &c.outages; {
	case known:
		if o.counted && !self {
			o.failovers.Add(1)
		}
		o.since, o.counted = time.Time{}, false
	case o.since.IsZero():
		o.since = time.Now()
	case !o.counted && time.Since(o.since) >= c.Wait():
		o.counted = true
		o.begun.Add(1)
	}
}

// WasCutOff reports whether this node has had an outage since the client connected to it as the master. If so, the
// caller must wait for a leader and call ConfirmMaster before it proposes or forwards a write.
func (r *Route) WasCutOff() bool {
	return r.found.master && r.found.outages != r.cfg.outages.begun.Load() && r.Forwards() && !r.port.Routed
}

// ConfirmMaster returns an error unless this node has come out of its outages as the leader. As a reply, the error
// also closes the connection.
func (r *Route) ConfirmMaster() error {
	begun := r.cfg.outages.begun.Load()
	if _, self, _ := r.cfg.Topology.Leader(); !self || r.found.failovers != r.cfg.outages.failovers.Load() {
		return errFormerMaster
	}
	r.found.outages = begun
	return nil
}
