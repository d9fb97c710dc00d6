package session

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/shard/home"
	"github.com/raftkv/raftkv/server/users"
)

// ifUsers and a JSON array of stamps precede a forwarded change that depends on those users.
const ifUsers = "IF-USERS"

// commitTimeout is how long a change of users or settings waits for sh.committing while the leader applies no entries.
const commitTimeout = 10 * time.Second

// CommitCommon commits a change of users or settings in all groups, and returns the reply. The leader answers
// system.ErrUsersChanged unless the stamped users are unchanged. The last stamp is the author's.
func (sh *Shared) CommitCommon(ctx context.Context, change api.Command, stamps ...system.Stamp) ([]byte, error) {
	text, err := json.Marshal(stamps)
	if err != nil {
		return nil, err
	}
	condition := [][]byte{[]byte(ifUsers), text}
	if sh.Home.Sharded() {
		return sh.Home.Change(ctx, home.Change{Args: change.Args, Condition: condition})
	}
	reply, err := sh.Replicator.Forward(ctx, api.Caller{Proto: 2}, slices.Concat(condition, change.Args))
	if bytes.HasPrefix(reply, []byte("-ERR unknown command")) { // an older leader checks only the revision
		return sh.Replicator.Forward(ctx, api.Caller{Proto: 2}, change.Args)
	}
	return reply, err
}

// cutCondition separates the stamps that CommitCommon has put before a change, if any.
func cutCondition(args [][]byte) (stamps []system.Stamp, change [][]byte) {
	if len(args) < 3 || string(args[0]) != ifUsers || json.Unmarshal(args[1], &stamps) != nil {
		return nil, args
	}
	return stamps, args[2:]
}

// commitChange runs on the leader. It commits one change at a time, so that the stamps still match when the change
// is applied. A change to the users then takes the current revision, and so conflicts only on the stamped users.
func (sh *Shared) commitChange(ctx context.Context, stamps []system.Stamp, args [][]byte) ([]byte, error) {
	defer sh.EnforceUsers() // so that the change is in force before the reply
	if err := sh.awaitCommitTurn(ctx); err != nil {
		return nil, err
	}
	defer func() { <-sh.committing }()
	if !sh.Replicator.Settled() {
		if _, err := sh.Replicator.ReadBarrier(ctx); err != nil {
			return nil, err
		}
	}
	current := sh.Machine.Users()
	for i := range stamps {
		if err := api.CheckAuthor(current, !sh.Users.OwnDefault().Open(), &stamps[i]); errors.Is(err, api.ErrAuthorChanged) {
			return []byte("-ERR " + system.ErrUsersChanged.Error() + "\r\n"), nil
		} else if err != nil {
			return nil, err
		}
	}
	if len(stamps) > 0 && system.IsUsersSet(args) {
		args = slices.Clone(args)
		args[1] = strconv.AppendUint(nil, current.Rev(), 10)
		sh.keepTombstones(current, args[2:])
	}
	var author *system.Stamp
	if len(stamps) > 0 {
		author = &stamps[len(stamps)-1]
	}
	return pipeline.SubmitLeased(sh.Replicator, lease.FromContext(ctx), author.Attribute(api.Command{Args: args}))
}

// keepTombstones turns the deletions among pairs of names and rules into tombstones, if a member's configuration has the
// user. Without a record, that definition would apply again.
func (sh *Shared) keepTombstones(current *system.Users, pairs [][]byte) {
	for i := 0; i < len(pairs) && sh.ConfiguresUser != nil; i += 2 {
		if old, _ := current.Get(string(pairs[i])); len(pairs[i+1]) == 0 && old.Rules != users.Tombstone && sh.ConfiguresUser(string(pairs[i])) {
			pairs[i+1] = []byte(users.Tombstone)
		}
	}
}

// awaitCommitTurn acquires the lock sh.committing. It keeps waiting for as long as this node applies log entries.
func (sh *Shared) awaitCommitTurn(ctx context.Context) error {
	for {
		applied := sh.Machine.Applied()
		select {
		case sh.committing <- struct{}{}:
			return nil
		case <-ctx.Done():
			return api.ErrNoLeader // unlike ctx.Err, this lets a follower know that nothing was done
		case <-time.After(commitTimeout):
			if sh.Machine.Applied() == applied {
				return api.ErrNoLeader
			}
		}
	}
}
