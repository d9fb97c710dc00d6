package home

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/system"
)

// maxEdits limits the users that one entry changes, each of up to 256 KiB.
const maxEdits = 8

// hasOwnUsers reports whether the log lacks something of the home group's configured users.
func (l *Link) hasOwnUsers() bool {
	t := l.Users.Table()
	unlogged, _ := t.Adoptable() // after an error there is nothing to adopt
	return len(unlogged) > 0 || len(l.Agreed(t.Edits())) > 0
}

// adoptOwnUsers waits for a read barrier, and commits the users that are defined only in this leader's
// configuration, and the edits to them. It runs before every copy, so that no group receives keys without the
// password that protects them here.
func (l *Link) adoptOwnUsers(ctx context.Context) error {
	for {
		if _, err := l.Replica.ReadBarrier(ctx); err != nil {
			return err
		}
		if err := l.Settle(ctx); err != nil {
			return err
		}
		l.Users.MarkCaughtUp()
		t := l.Users.Table()
		unlogged, err := t.Adoptable()
		switch edits := l.Agreed(t.Edits()); {
		case err != nil:
		case len(unlogged) > 0 || l.Machine.UsersRevision() == 0:
			err = l.commit(global.Step{Adopt: global.NewAdoption(unlogged)})
		case len(edits) > 0:
			err = l.commitEdits(ctx, t.Revision(), edits[:min(len(edits), maxEdits)])
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// commitEdits does nothing if the users have changed since the given revision.
func (l *Link) commitEdits(ctx context.Context, revision uint64, edits []system.UserChange) error {
	reply, err := l.Execute(ctx, api.Caller{Proto: 2}, system.UsersSet(revision, edits...).Args)
	if err != nil {
		return err
	}
	if err := replyError(reply); err != nil {
		if l.Users.Revision() != revision {
			return nil
		}
		return err
	}
	for _, e := range edits {
		l.Log.Info("all groups now follow the home group's configuration for a user", "user", e.Name, "deleted", e.Rules == "")
	}
	return nil
}
