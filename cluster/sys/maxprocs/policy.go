package maxprocs

import "time"

const (
	// linger is how long all Ps stay enabled after they were last needed.
	linger = 150 * time.Millisecond
	// trialTime is how long a busy process has to make use of all Ps. If it does not, load alone does
	// not enable them again for trialBackoff.
	trialTime, trialBackoff = 50 * time.Millisecond, time.Second
)

// sample describes one sampling interval.
type sample struct {
	took, used time.Duration // wall time and CPU time
	needed     bool          // a goroutine blocked or was delayed
}

func (s sample) load() float64 { return float64(s.used) / float64(s.took) }

// policy decides whether a single P is enough.
type policy struct {
	busyLoad float64 // load, in cores, above which all Ps are enabled
	// usefulLoad is the load that a busy process must then reach to keep them. Below it, the extra CPU
	// time only pays for the extra wake-ups, usually because other processes use the other cores.
	usefulLoad float64

	single   bool          // the last decision
	blocking time.Duration // remaining time with all Ps, after a goroutine blocked
	busy     time.Duration // the same after high load
	trial    sample        // the sum of the samples since usefulLoad was last checked
	backoff  time.Duration // remaining time in which load is ignored
}

func newPolicy(cores int) *policy {
	if cores == 2 { // leave the second core to the kernel's network and disk work
		return &policy{busyLoad: 0.9, usefulLoad: 1.25, blocking: linger}
	}
	return &policy{busyLoad: 0.6, blocking: linger}
}

func (p *policy) next(s sample) (single bool) {
	p.blocking, p.busy, p.backoff = max(p.blocking-s.took, 0), max(p.busy-s.took, 0), max(p.backoff-s.took, 0)
	if s.needed {
		p.blocking = linger
	}
	if p.backoff == 0 && s.load() > p.busyLoad {
		p.busy = linger
	}
	if p.failsTrial(s) {
		p.busy, p.backoff = 0, trialBackoff
	}
	p.single = p.blocking == 0 && p.busy == 0
	return p.single
}

// failsTrial reports whether a busy process has had all Ps for trialTime without gaining from them.
func (p *policy) failsTrial(s sample) bool {
	if p.single || p.busy == 0 {
		p.trial = sample{}
		return false
	}
	p.trial.took, p.trial.used = p.trial.took+s.took, p.trial.used+s.used
	if p.trial.took < trialTime {
		return false
	}
	load := p.trial.load()
	p.trial = sample{}
	return load > p.busyLoad/2 && load < p.usefulLoad // a lower load means that the burst has ended
}
