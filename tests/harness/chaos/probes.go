//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
)

const (
	// probeInterval is the resolution of the measured outages. Probes overlap, so one that hangs does not hide a recovery.
	probeInterval = 100 * time.Millisecond
	// probeSize exceeds one packet.
	probeSize = 1600
	// maxProbes caps the probes in flight through one node. It covers more than RecoveryTimeout.
	maxProbes = 128
)

// probes writes and reads through each of some nodes, and measures the time between successes.
type probes struct {
	stop func()

	mu      sync.Mutex
	members []*probed     // their fields are guarded by mu
	excused time.Duration // guarded by mu; it is subtracted from each outage
}

type probed struct {
	name      string
	succeeded time.Time // or when the measurement began
	longest   time.Duration
	err       error // the latest
}

func (r *run) startProbes(e *nemesis.Env, nodes []*fleet.Node) *probes {
	p := &probes{}
	var tasks []func(context.Context)
	for _, n := range nodes {
		m := &probed{name: n.Name, succeeded: time.Now()}
		p.members = append(p.members, m)
		tasks = append(tasks, func(ctx context.Context) {
			// An ordinary client gives up before RecoveryTimeout, so it would report slow service as an outage.
			connect := func() *workload.Session { return workload.NewWaitingSession(r.rec, r.places[n.Index], false) }
			p.run(ctx, m, "probe:"+e.Tag+n.Name, connect)
		})
	}
	p.stop = background(tasks...)
	return p
}

func (p *probes) run(ctx context.Context, m *probed, key string, connect func() *workload.Session) {
	value := strings.Repeat("p", probeSize)
	idle := make(chan *workload.Session, maxProbes)
	var all []*workload.Session
	for wait(ctx, probeInterval) {
		if len(idle) == 0 && len(all) < maxProbes {
			all = append(all, connect())
			idle <- all[len(all)-1]
		}
		select {
		case s := <-idle:
			go func() {
				p.record(m, s.Probe(ctx, key, value))
				idle <- s
			}()
		default:
		}
	}
	go func() { // a probe may hang until the faults are healed
		for range all {
			(<-idle).Close()
		}
	}()
}

func (p *probes) record(m *probed, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		m.err = err
		return
	}
	m.longest, m.succeeded = max(m.longest, time.Since(m.succeeded)-p.excused), time.Now()
}

// restart forgets the outages so far.
func (p *probes) restart() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.members {
		m.longest, m.succeeded = 0, time.Now()
	}
}

// excuse makes the probes subtract d from each outage that ends from now on.
func (p *probes) excuse(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.excused = d
}

// watch returns the longest outage of any node, once each has served after period. If an outage exceeds limit, watch
// returns an error, but it waits for up to twice the limit to show whether the outage ends.
func (p *probes) watch(ctx context.Context, period, limit time.Duration) (longest time.Duration, err error) {
	for end := time.Now().Add(period); wait(ctx, probeInterval); {
		var current time.Duration
		longest, current, err = p.outages(limit)
		if current > 2*limit || current < time.Since(end) {
			break
		}
	}
	return longest, err
}

// outages returns the longest outage, the longest that is in progress, and an error for each node beyond the limit.
func (p *probes) outages(limit time.Duration) (longest, current time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.members {
		since := time.Since(m.succeeded)
		own := max(m.longest, since-p.excused)
		longest, current = max(longest, own), max(current, since)
		if own > limit {
			err = errors.Join(err, fmt.Errorf("no write and read through %s for %s; the last error was %v", m.name, own.Round(time.Millisecond), m.err))
		}
	}
	return longest, current, err
}
