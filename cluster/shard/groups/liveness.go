package groups

import (
	"context"
	"sync"
	"time"
)

const (
	// downAfter is how long gossip with a group must fail before the group counts as down. Elections are shorter.
	downAfter = 3 * time.Second
	// A follower asks its leader at most every gossipInterval, and waits for up to downTimeout.
	downTimeout = 200 * time.Millisecond
)

// liveness records which groups do not answer. A leader learns it from gossip, and a follower from its leader.
type liveness struct {
	mu           sync.Mutex
	failingSince map[string]time.Time // guarded by mu; by group
	refreshed    time.Time            // guarded by mu; when a follower last asked
}

// Down implements api.Groups.
func (c *Coordinator) Down(ctx context.Context) []string {
	l := &c.gossip.liveness
	if _, self, known := c.Replica.Leader(); known && !self && l.beginRefresh() {
		ctx, cancel := context.WithTimeout(ctx, downTimeout)
		defer cancel()
		if down, err := topicDown.Call(ctx, c.callOnce, c.state().Self, struct{}{}); err == nil {
			l.replace(down)
		}
	}
	return l.down()
}

func (l *liveness) handleDown(context.Context, header, struct{}) ([]string, error) {
	return l.down(), nil
}

func (l *liveness) down() (groups []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for group, since := range l.failingSince {
		if time.Since(since) >= downAfter {
			groups = append(groups, group)
		}
	}
	return groups
}

// record notes the outcome of a call.
func (l *liveness) record(group string, answered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch _, failing := l.failingSince[group]; {
	case answered:
		delete(l.failingSince, group)
	case l.failingSince == nil:
		l.failingSince = map[string]time.Time{group: time.Now()}
	case !failing:
		l.failingSince[group] = time.Now()
	}
}

func (l *liveness) beginRefresh() (due bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if due = time.Since(l.refreshed) >= gossipInterval; due {
		l.refreshed = time.Now()
	}
	return due
}

func (l *liveness) replace(down []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failingSince = make(map[string]time.Time)
	for _, group := range down {
		l.failingSince[group] = time.Now().Add(-downAfter)
	}
}
