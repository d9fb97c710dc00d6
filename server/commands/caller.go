package commands

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

// caller is the client running a command. The embedded Session holds only the client's own state.
type caller struct {
	*session.Session
	shared *session.Shared // the node-wide state that sessions use too
	srv    *Server         // the node-wide state that only command handlers use
}

// noClient returns the caller of a change that no client of this node has asked for.
func (srv *Server) noClient(sh *session.Shared) caller { return caller{new(session.Session), sh, srv} }

// raftTimeout bounds a cluster operation. It is long because a joining node must catch up first.
const raftTimeout = 2 * time.Minute

// await runs a slow operation while watching for the client to disconnect. A disconnect does not
// cancel the operation.
func (s caller) await(do func(ctx context.Context) error) error { return s.awaitFor(raftTimeout, do) }

// awaitBulk is like await for an operation whose duration grows with the data.
func (s caller) awaitBulk(do func(ctx context.Context) error) error {
	return s.awaitFor(api.BulkTimeout(s.shared.Machine.Bytes()), do)
}

func (s caller) awaitFor(timeout time.Duration, do func(ctx context.Context) error) (err error) {
	s.Block(func(context.Context) {
		ctx, cancel := context.WithTimeout(api.WithAuthor(s.shared.Aborted, s.Stamp()), timeout)
		defer cancel()
		err = do(ctx)
	})
	return err
}

// awaitOK is like await but replies OK on success.
func (s caller) awaitOK(w *resp.Writer, do func(ctx context.Context) error) error {
	return replyOKOnSuccess(w, s.await(do))
}

// clusterWide wraps the handler of a command that affects other nodes. It first rechecks the
// client's permissions against the latest ACL.
func clusterWide(run handler) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		if err := s.AuthorizeLatest(args); err != nil {
			return err
		}
		return run(s, args, w)
	}
}

// conflictTimeout is how long a change is retried while the users that it depends on keep changing.
const conflictTimeout = 10 * time.Second

// retryConflicts calls attempt until it does not conflict with a change to the users.
func (s caller) retryConflicts(attempt func() error) error {
	for deadline := time.Now().Add(conflictTimeout); time.Now().Before(deadline); {
		if err := attempt(); err != resp.Error("ERR "+system.ErrUsersChanged.Error()) {
			return err
		}
		time.Sleep(rand.N(2 * time.Millisecond))
		if err := s.awaitUsers(); err != nil {
			return err
		}
	}
	return api.ErrOverloaded
}

// awaitUsers waits until this node has the users that the committing leader has.
func (s caller) awaitUsers() error {
	err := s.shared.Home.Sync(s.Context())
	if err == nil && !s.shared.Auth.UsersCurrent() {
		_, err = s.shared.Replicator.FollowerBarrier(s.Context())
	}
	return err
}

// replicate commits a change of users or settings through the leader, provided that the caller's user and the
// stamped users are unchanged.
func (s caller) replicate(change api.Command, stamps ...system.Stamp) error {
	author, err := s.Author()
	if err != nil {
		return err
	}
	reply, err := s.shared.CommitCommon(s.Context(), change, append(stamps, author)...)
	if err != nil {
		return err
	}
	v, err := resp.Parse(reply)
	if err != nil {
		return err
	}
	return v.Err()
}

// replyOKOnSuccess replies OK if err is nil, and returns err.
func replyOKOnSuccess(w *resp.Writer, err error) error {
	if err == nil {
		w.OK()
	}
	return err
}

// helpCommand is session.Help as a command.
func helpCommand(container string, group spec.Group, flags spec.Flags, since string) command {
	help := session.Help(container, group, flags, since)
	return command{Command: help.Command, Ordering: help.Ordering, run: func(s caller, args [][]byte, w *resp.Writer) error {
		return help.Run(s.Session, args, w)
	}}
}

func parseOnOff(word []byte) (bool, error) {
	switch spec.Upper(word) {
	case "ON":
		return true, nil
	case "OFF":
		return false, nil
	}
	return false, resp.ErrSyntax
}

func yesNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

func boolToInt(on bool) int {
	if on {
		return 1
	}
	return 0
}
