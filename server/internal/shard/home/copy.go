package home

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/resp"
)

// syncRequest asks a group's leader to copy the common state.
type syncRequest struct {
	Revision  uint64 // the minimum revision, or 0 for the latest
	FlushEval bool   `json:",omitempty"`
	Quick     bool   `json:",omitempty"` // fail at once if the leader's polls are failing
}

// Sync waits until this node's group has all changes that the home group has committed.
func (l *Link) Sync(ctx context.Context) error {
	if !l.Sharded() || l.state().IsHome() {
		return nil
	}
	if err := l.checkEnrolled(); err != nil {
		return err
	}
	if _, err := topicSync.Call(ctx, l.CallIdempotent, l.state().Self, syncRequest{}); err != nil {
		return resp.ErrHomeDown
	}
	return nil
}

// TrySync is like Sync, but a follower does not wait for a home group that its leader knows to be unreachable.
func (l *Link) TrySync(ctx context.Context) error {
	if l.enrolled() && !l.state().IsHome() && !l.Leads() {
		_, err := topicSync.Call(ctx, l.Groups.Call, l.state().Self, syncRequest{Quick: true})
		if err == nil || err.Error() == resp.ErrHomeDown.Error() {
			return err
		}
	}
	return l.Sync(ctx)
}

// AwaitCopy waits until this node has the latest revision of the common state. In the home group it returns
// at once. It returns false if ctx is done first.
func (l *Link) AwaitCopy(ctx context.Context) bool {
	for {
		switch {
		case l.state().IsHome():
			return true
		case l.Sync(ctx) == nil:
			if _, err := l.Replica.FollowerBarrier(ctx); err == nil {
				return true
			}
		}
		if !sleep.For(ctx, pollInterval) {
			return false
		}
	}
}

// Silence returns how long this node's polls of the home group have been failing. It is 0 unless this node
// leads another group.
func (l *Link) Silence() time.Duration {
	if since := l.silentSince.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

// refresh is a leader's periodic work on the common state.
func (l *Link) refresh(ctx context.Context) (err error) {
	began := time.Now()
	switch {
	case !l.Leads():
	case !l.state().IsHome():
		if err = l.poll(ctx); !l.Leads() {
			break
		}
		if err != nil {
			l.silentSince.CompareAndSwap(nil, &began)
			l.OnPoll(time.Time{}, err) // the failure may be this group's own, so it does not count as an attempt
			return err
		}
		l.OnPoll(began, nil)
	case l.hasOwnUsers(): // a node has restarted with other users, or this one has just become the leader
		err = l.adoptOwnUsers(ctx)
	}
	l.silentSince.Store(nil)
	return err
}

// poll copies the changes that this group has missed. If there are none, it does not wake an idle group.
func (l *Link) poll(ctx context.Context) error {
	revision, err := topicRevision.Call(ctx, l.CallIdempotent, shard.Home, confirmation{l.state().Self, l.Machine.ClusterID(), l.state().Common})
	if err != nil {
		return err
	}
	return l.pull(ctx, revision)
}

func (l *Link) handleSync(ctx context.Context, r syncRequest) (none, error) {
	if r.Quick && l.Silence() > 0 {
		return none{}, resp.ErrHomeDown
	}
	err := l.pull(ctx, r.Revision)
	if err == nil && r.FlushEval {
		err = l.commit(global.Step{FlushEval: true})
	}
	return none{}, err
}

// pull fetches and commits patches until this group has the given revision, or the latest revision if it is
// 0.
func (l *Link) pull(ctx context.Context, revision uint64) (err error) {
	called := time.Now()
	select {
	case l.pulling <- struct{}{}:
		defer func() { <-l.pulling }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if revision == 0 {
		if l.pulled.After(called) { // a pull that began after this call has finished
			return nil
		}
		defer func(began time.Time) {
			if err == nil {
				l.pulled = began
			}
		}(time.Now())
	}
	for revision == 0 || l.state().Common < revision {
		if _, err := l.Replica.ReadBarrier(ctx); err != nil {
			return err
		}
		patch, err := l.nextPatch(ctx)
		if err != nil || patch.Revision <= l.state().Common {
			return err
		}
		if err := l.commit(global.Step{Patch: patch}); err != nil || !patch.Partial {
			return err
		}
	}
	return nil
}

func (l *Link) nextPatch(ctx context.Context) (*global.Patch, error) {
	limited, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	request := usersRequest{Term: l.Machine.Applied().Term, Common: l.state().Common, Users: l.Machine.UsersRevision()}
	patch, err := topicUsers.Call(limited, l.Groups.Call, shard.Home, request)
	if _, olderBinary := errors.AsType[*api.RefusedError](err); patch != nil || err != nil && !olderBinary {
		return patch, err
	}
	return topicDiff.Call(ctx, l.CallIdempotent, shard.Home, l.Machine.Common().Manifest())
}

func (l *Link) handleDiff(ctx context.Context, m global.Manifest) (*global.Patch, error) {
	if err := l.adoptOwnUsers(ctx); err != nil {
		return nil, fmt.Errorf("group %s: %w", shard.Home, err)
	}
	common := l.Machine.Common()
	if len(common.Catalog.List()) > 0 && !m.Indexes {
		return nil, errors.New("search indexes need a newer cluster version")
	}
	return common.Diff(m), nil
}
