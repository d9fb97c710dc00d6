package peer

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// maxNearRoundTrip is the longest round trip within a region.
	maxNearRoundTrip = 20 * time.Millisecond
	// minLearnerWait is the shortest time that is worth waiting for a learner in another region.
	minLearnerWait = 250 * time.Millisecond
)

// IsDistant reports whether a member was in another region when it last responded.
func (l *Liveness) IsDistant(id string) bool { return l.RoundTrip(id) > maxNearRoundTrip }

// LearnerProgress is like FetchProgress, but spares clients the wait for a learner in another region.
// It fails at once if the learner has stopped responding, and returns the last response if ctx
// expires soon.
func (p *Monitor) LearnerProgress(ctx context.Context, id string) (Progress, error) {
	last, recent := p.Liveness.LastContact(id)
	switch deadline, limited := ctx.Deadline(); {
	case p.Liveness.hung(id):
		return Progress{}, context.DeadlineExceeded
	case recent && limited && time.Until(deadline) < minLearnerWait && p.Liveness.IsDistant(id):
		return last.progress, nil
	}
	return p.FetchProgress(ctx, id)
}

// recoveryPoints remembers the recovery points of the other members, so that those of unreachable
// learners keep growing. Nodes exchange ages and count them from the start of the poll, so a point
// errs only on the old side and needs no synchronized clocks.
type recoveryPoints struct {
	mu sync.Mutex
	// byDir is keyed by system.Member.Dir, because a node ID can return with an empty directory. A zero
	// time means that the learner itself reported no recovery point. Guarded by mu.
	byDir map[string]time.Time
}

// any reports whether there is a learner whose recovery point must be kept current.
func (r *recoveryPoints) any() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byDir) > 0
}

// RecoveryPointOf returns the latest known recovery point of a learner.
func (p *Monitor) RecoveryPointOf(m system.Member) api.RecoveryPoint {
	if m.ID == p.State.ID {
		return p.RecoveryPoint()
	}
	p.points.mu.Lock()
	defer p.points.mu.Unlock()
	if at := p.points.byDir[m.Dir]; !at.IsZero() {
		return api.RecoveryPoint{Known: true, Age: time.Since(at)}
	}
	return api.RecoveryPoint{}
}

// recoveryAges returns Progress.RecoveryAges.
func (p *Monitor) recoveryAges() (ages map[string]time.Duration) {
	add := func(dir string, age time.Duration) {
		if ages == nil {
			ages = map[string]time.Duration{}
		}
		ages[dir] = age
	}
	if own := p.RecoveryPoint(); own.Known {
		add(p.State.Identity().DirName(), own.Age)
	}
	p.points.mu.Lock()
	defer p.points.mu.Unlock()
	for dir, at := range p.points.byDir {
		if !at.IsZero() {
			add(dir, time.Since(at))
		}
	}
	return ages
}

// recordRecoveryAges records the response of member from to a poll that began at the given time. A
// learner's own word replaces what is known. Another member's only fills a gap, as after a restart.
func (p *Monitor) recordRecoveryAges(from string, began time.Time, ages map[string]time.Duration) {
	if len(ages) == 0 && !p.points.any() {
		return
	}
	learners := slices.DeleteFunc(slices.Clone(p.Members()), func(m system.Member) bool { return !m.Learner || m.ID == p.State.ID })
	p.points.mu.Lock()
	defer p.points.mu.Unlock()
	if p.points.byDir == nil {
		p.points.byDir = map[string]time.Time{}
	}
	maps.DeleteFunc(p.points.byDir, func(dir string, _ time.Time) bool {
		return !slices.ContainsFunc(learners, func(m system.Member) bool { return m.Dir == dir })
	})
	for _, m := range learners {
		age, reported := ages[m.Dir]
		switch _, known := p.points.byDir[m.Dir]; {
		case reported && (m.ID == from || !known):
			p.points.byDir[m.Dir] = began.Add(-age)
		case m.ID == from:
			p.points.byDir[m.Dir] = time.Time{}
		}
	}
}
