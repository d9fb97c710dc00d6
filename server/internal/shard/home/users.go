package home

import (
	"context"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/system"
)

// topicUsers is the fast path for a group that is up to date, or lacks only recent changes to users. Unlike
// topicDiff, it needs no manifest, whose size grows with the common state. The response is nil if the group
// needs topicDiff.
var topicUsers = api.NewTopic[usersRequest, *global.Patch]("common.users", api.GroupJSON{})

// usersRequest holds a group's term and revisions.
type usersRequest struct{ Term, Common, Users uint64 }

// recentUsers holds the latest revisions of the users, which share most of their memory.
type recentUsers [128]atomic.Pointer[system.Users]

func (r *recentUsers) slot(revision uint64) *atomic.Pointer[system.Users] {
	return &r[revision%uint64(len(r))]
}

func (l *Link) recordUsers(u *system.Users) {
	if l.Users.Table().Group() == "" {
		l.recent.slot(u.Rev()).Store(u)
	}
}

func (l *Link) handleUsers(ctx context.Context, r usersRequest) (*global.Patch, error) {
	if _, err := l.Replica.ReadBarrier(ctx); err != nil {
		return nil, err
	}
	if l.hasOwnUsers() {
		if err := l.adoptOwnUsers(ctx); err != nil {
			return nil, err
		}
	}
	from := l.recent.slot(r.Users).Load()
	if r.Common == 0 || from.Rev() != r.Users || l.Machine.UsersRevision()-r.Users >= uint64(len(l.recent)) {
		return nil, nil
	}
	return l.Machine.UsersPatch(r.Common, from, r.Term), nil
}
