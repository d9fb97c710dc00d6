package groups

import (
	"context"
	"fmt"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

type usersRequest struct {
	Revision uint64        // of the recovered users
	Author   *system.Stamp // who asks to add the home group again
}

type usersResponse struct{ Newer, AuthorChanged bool }

func (a *admin) handleUsers(_ context.Context, _ header, q usersRequest) (usersResponse, error) {
	users := a.Machine.Users()
	newer := users.Rev() > q.Revision && (q.Revision > 0 || users.Len() > 0) // the first copy has a revision even without users
	return usersResponse{newer, newer && api.CheckAuthor(users, false, q.Author) != nil}, nil
}

// checkLostUsers refuses to add a recovered home group whose users would replace newer ones. FORCE
// overrides this, unless the lost changes affect the caller's own user. A group with an older binary cannot
// be checked.
func (a *admin) checkLostUsers(ctx context.Context, force bool) error {
	request := usersRequest{Revision: a.Machine.UsersRevision(), Author: api.AuthorOf(ctx)}
	for _, g := range a.state().Groups {
		if g.Name == shard.Home {
			continue
		}
		switch r, err := topicUsers.Call(ctx, a.callOnce, g.Name, request); {
		case err != nil && !force && err.Error() != errOlderBinary(g.Name).Error():
			return fmt.Errorf("cannot compare the users with those of group %s (%v); try again, or add FORCE", g.Name, err)
		case r.AuthorChanged:
			return fmt.Errorf("group %s knows of a change to your user that the home group has lost; log in as another user, or stop the other groups and add FORCE", g.Name)
		case r.Newer && !force:
			return fmt.Errorf("group %s has newer users than the recovered home group, so revoked users and passwords would work again; "+
				"save its ACL LIST, add FORCE, and then repeat the lost changes", g.Name)
		}
	}
	return nil
}
