package auth

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/users"
)

const (
	// confirmTimeout bounds each half of a confirmation: the read barrier, and asking the home group.
	confirmTimeout = 2 * time.Second
	// retryInterval is the delay after a failed confirmation.
	retryInterval = 200 * time.Millisecond
	// maxConfirmations is how many confirmations run in the background per second.
	maxConfirmations = 50
)

// SetMembership records the node's membership. Joining a cluster replaces the users that admitted the clients so far.
func (au *Authority) SetMembership(m api.Membership) {
	au.logins.mu.Lock()
	defer au.logins.mu.Unlock()
	if m == api.IsJoining {
		au.logins.resetLocked()
		au.Peers.Reset()
	}
	au.Users.SetMembership(m)
}

// Run confirms the node's users whenever something depends on it, until ctx is done.
func (au *Authority) Run(ctx context.Context) {
	limiter := rate.NewLimiter(maxConfirmations, maxConfirmations)
	for ctx.Err() == nil {
		var retry <-chan time.Time
		woken := au.woken
		if au.needsConfirmation() && limiter.Wait(ctx) == nil {
			barrier, cancel := context.WithTimeout(ctx, confirmTimeout)
			err := au.confirm(ctx, barrier)
			if cancel(); err == nil {
				continue
			}
			retry, woken = time.After(retryInterval), nil
		}
		select {
		case <-retry:
		case <-woken:
		case <-ctx.Done():
		}
	}
}

func (au *Authority) wake() {
	select {
	case au.woken <- struct{}{}:
	default:
	}
}

func (au *Authority) needsConfirmation() bool {
	switch t := au.Users.Table(); t.Standing() {
	case users.Removed, users.Forked:
		return false
	case users.Unknown:
		return true
	case users.Serving:
		if au.HasProvisional() || t.IsCopy() && au.contact.due.Load() {
			return true
		}
	}
	return !au.Users.CaughtUp()
}

// Confirm brings the node's users up to date with its leader and the home group, and then settles the logins that
// were accepted before the call.
func (au *Authority) Confirm(ctx context.Context) error { return au.confirm(ctx, ctx) }

func (au *Authority) confirm(ctx, barrier context.Context) error {
	began := au.contact.now()
	round, err := au.catchUp(barrier)
	if err != nil {
		if ctx.Err() == nil {
			au.contact.recordNoLeader(began)
		}
		return err
	}
	edits, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	au.Users.AwaitEdits(edits)
	t := au.Users.Table()
	if t.Group() != "" && (t.Standing() == users.Serving || t.Standing() == users.Unknown) {
		if err := au.askHome(ctx); err != nil {
			return err
		}
		t = au.Users.Table()
	}
	if t.Standing() == users.Serving {
		au.logins.confirm(round, au.Users)
	}
	return nil
}

// catchUp passes a read barrier, after which the node knows the users of its group.
func (au *Authority) catchUp(ctx context.Context) (round uint64, err error) {
	round = au.logins.begin()
	if _, err := au.Cluster.FollowerBarrier(ctx); err != nil {
		return 0, err
	}
	if err := au.Peers.Settle(ctx); err != nil {
		return 0, err
	}
	au.contact.noLeader.Store(0)
	au.logins.mu.Lock()
	defer au.logins.mu.Unlock()
	if round > au.logins.joined {
		au.Users.MarkCaughtUp()
	}
	return round, nil
}

// IsLatest reports whether AwaitLatest would return at once.
func (au *Authority) IsLatest() bool {
	return au.Users.CaughtUp() && au.UsersCurrent() && !au.homeOverdue()
}

// AwaitLatest waits until the node has every acknowledged change to the users, for a command that affects other nodes.
func (au *Authority) AwaitLatest(ctx context.Context) error {
	if au.IsLatest() {
		return nil
	}
	_, err := au.catchUp(ctx)
	if _, diverged := errors.AsType[*api.NotLeaderError](err); diverged { // it cannot run a barrier, but applies the log
		return nil
	}
	if err != nil {
		return err
	}
	return au.AwaitHome(ctx)
}
