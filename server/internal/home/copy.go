package home

import (
	"context"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/global"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// syncRequest asks a group's leader to copy the common state.
type syncRequest struct {
	Revision  uint64 // the revision that suffices, or 0 for the latest
	FlushEval bool   `json:",omitempty"`
}

// Sync waits until this node's group has all changes that the home group has committed.
func (l *Link) Sync(ctx context.Context) error {
	if !l.Sharded() || l.state().IsHome() {
		return nil
	}
	if err := l.checkEnrolled(); err != nil {
		return err
	}
	if _, err := topicSync.retry(ctx, l, l.state().Self, syncRequest{}); err != nil {
		return resp.ErrHomeDown
	}
	return nil
}

// AwaitCopy waits until this node has the common state in the home group's latest revision, if it belongs to
// another group. It returns false if ctx is done first.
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
		if !sleep(ctx, pollInterval) {
			return false
		}
	}
}

// poll copies the changes that this group has missed. Unless there are any, it does not wake an idle group.
func (l *Link) poll(ctx context.Context) error {
	if l.state().IsHome() || !l.Leads() {
		return nil
	}
	revision, err := topicRevision.retry(ctx, l, shard.Home, none{})
	if err != nil {
		return err
	}
	return l.pull(ctx, revision)
}

func (l *Link) handleSync(ctx context.Context, r syncRequest) (none, error) {
	err := l.pull(ctx, r.Revision)
	if err == nil && r.FlushEval {
		err = l.commit(global.Step{FlushEval: true})
	}
	return none{}, err
}

// pull logs patches until this group has the given revision, or the latest if it is 0.
func (l *Link) pull(ctx context.Context, revision uint64) error {
	select {
	case l.pulling <- struct{}{}:
		defer func() { <-l.pulling }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for revision == 0 || l.state().Common < revision {
		if _, err := l.Replica.ReadBarrier(ctx); err != nil {
			return err
		}
		patch, err := topicDiff.retry(ctx, l, shard.Home, fsm.Common(l.Machine).Manifest())
		if err != nil || patch.Revision <= l.state().Common {
			return err
		}
		if err := l.commit(global.Step{Patch: patch}); err != nil || !patch.Partial {
			return err
		}
	}
	return nil
}

func (l *Link) handleDiff(ctx context.Context, m global.Manifest) (*global.Patch, error) {
	if err := l.adoptOwnUsers(ctx); err != nil {
		return nil, err
	}
	return fsm.Common(l.Machine).Diff(m), nil
}

// adoptOwnUsers passes a read barrier, and logs the users in this leader's configuration. It precedes every copy,
// so that no group gets keys without the password that protects them here.
func (l *Link) adoptOwnUsers(ctx context.Context) error {
	for {
		if _, err := l.Replica.ReadBarrier(ctx); err != nil {
			return err
		}
		unlogged := l.Users.Unlogged()
		if len(unlogged) == 0 && l.Machine.UsersRevision() > 0 {
			return nil
		}
		if err := l.commit(global.Step{Adopt: global.NewAdoption(unlogged)}); err != nil {
			return err
		}
	}
}
