package auth

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/users"
)

// A group serves with its copy of the users while the home group is down, but only after it has tried to update
// that copy. The home group waits 5 s for a group before it answers a change. So a group that was paused, restarted
// or without a leader, and has missed a change, finds its last attempt older than maxContactAge.
const (
	maxContactAge = 4500 * time.Millisecond
	// renewContactAge is when a node with clients asks again in the background, so that they need not wait.
	renewContactAge = 2 * time.Second
	// contactPollInterval is how often a waiting command checks for the result.
	contactPollInterval = 2 * time.Millisecond
)

// homeContact records a node's attempts to reach the home group. Times are results of now, and 0 is long ago.
type homeContact struct {
	epoch    time.Time
	asked    atomic.Int64 // start of the latest attempt that has ended, whether or not the home group answered
	noLeader atomic.Int64 // start of the latest confirmation, if it failed before it could ask
	due      atomic.Bool  // another attempt is needed
}

func (c *homeContact) now() int64 { return c.at(time.Now()) }

func (c *homeContact) at(t time.Time) int64 { return int64(t.Sub(c.epoch) + time.Hour) }

func (c *homeContact) recordNoLeader(began int64) {
	c.noLeader.Store(began)
	c.due.Store(true)
}

// RecordContact records an attempt to update the users from the home group. After a failure, Run keeps trying.
func (au *Authority) RecordContact(began time.Time, err error) {
	c := &au.contact
	for old := c.asked.Load(); old < c.at(began) && !c.asked.CompareAndSwap(old, c.at(began)); {
		old = c.asked.Load()
	}
	if c.due.Store(err != nil); err != nil {
		au.wake()
	}
}

func (au *Authority) askHome(ctx context.Context) error {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	err := au.SyncHome(limited)
	// The barrier also shows that a failure was not this group's own.
	barrier, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if _, err := au.Cluster.FollowerBarrier(barrier); err != nil {
		return err
	}
	au.RecordContact(began, err)
	return err
}

// homeOverdue reports whether the node must ask the home group before it serves. It starts the attempt.
func (au *Authority) homeOverdue() bool {
	if t := au.Users.Table(); !t.IsCopy() || t.Standing() != users.Serving || au.Isolated {
		return false
	}
	c := &au.contact
	age := time.Duration(c.now() - c.asked.Load())
	if age > renewContactAge && !c.due.Load() {
		c.due.Store(true)
		au.wake()
	}
	return age > maxContactAge
}

// AwaitHome waits until the node has recently tried to update its users from the home group, if that is another
// group. It fails if the node's own group turns out to have no leader.
func (au *Authority) AwaitHome(ctx context.Context) error {
	if !au.homeOverdue() {
		return nil
	}
	for began := au.contact.now(); au.homeOverdue(); time.Sleep(contactPollInterval) {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case au.Stopping.Err() != nil:
			return api.ErrShutdown
		case au.contact.noLeader.Load() >= began-int64(retryInterval):
			return api.ErrNoLeader
		}
	}
	return nil
}

// ShouldAwaitHome reports whether a command that needs no leader should call AwaitHome. That is of no use on a
// node that has just found its group without a leader.
func (au *Authority) ShouldAwaitHome() bool {
	return au.homeOverdue() && time.Duration(au.contact.now()-au.contact.noLeader.Load()) > maxContactAge
}

// HasAskedHome reports whether this process has ever finished an attempt to reach the home group.
func (au *Authority) HasAskedHome() bool { return au.contact.asked.Load() != 0 }
