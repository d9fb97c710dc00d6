package home

import (
	"context"

	"github.com/raftkv/raftkv/fsm/shard/global"
)

// hasOwnUsers reports whether the log lacks something of the home group's configured users.
func (l *Link) hasOwnUsers() bool {
	unlogged, _ := l.Users.Table().Adoptable() // after an error there is nothing to adopt
	return len(unlogged) > 0
}

// adoptOwnUsers waits for a read barrier, and commits the users that are defined only in this leader's
// configuration. It runs before every copy, so that no group receives keys without the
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
		unlogged, err := l.Users.Table().Adoptable()
		if err != nil || len(unlogged) == 0 && l.Machine.UsersRevision() > 0 {
			return err
		}
		if err := l.commit(global.Step{Adopt: global.NewAdoption(unlogged)}); err != nil {
			return err
		}
	}
}
