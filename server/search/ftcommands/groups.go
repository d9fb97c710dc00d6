package ftcommands

import (
	"context"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/search/ddl"
)

// topicDelDocs asks a group's leader to run a RAFT.DELDOCS.
var topicDelDocs = api.NewTopic[[][]byte, []byte]("search.deldocs", api.GroupJSON{})

// deleteInGroups runs an authorized RAFT.DELDOCS in the group that serves its cursor, and returns the next cursor.
// It asks the groups in turn, because this node's slot map may be out of date. The error is ddl.ErrOtherGroup
// if no group serves the cursor now.
func (c *Commands) deleteInGroups(ctx context.Context, args [][]byte) (int64, error) {
	for _, g := range c.shared.Machine.ShardsOrWaiting(c.shared.Group).Groups {
		next, err := intReply(topicDelDocs.Call(ctx, c.shared.Home.CallIdempotent, g.Name, args))
		if !errors.Is(err, ddl.ErrOtherGroup) {
			return next, err
		}
	}
	return 0, ddl.ErrOtherGroup
}

// progressOfGroups returns the highest reply of any group to a result of ddl.DropProgress.
func (c *Commands) progressOfGroups(ctx context.Context, args [][]byte) (highest int64, _ error) {
	for _, g := range c.shared.Machine.ShardsOrWaiting(c.shared.Group).Groups {
		cursor, err := intReply(topicDelDocs.Call(ctx, c.shared.Home.CallIdempotent, g.Name, args))
		if err != nil && !errors.Is(err, ddl.ErrIndexChanged) { // a group that lacks the drop has run no stride
			return 0, err
		}
		highest = max(highest, cursor)
	}
	return highest, nil
}

func (c *Commands) handleDelDocs(ctx context.Context, args [][]byte) ([]byte, error) {
	if len(args) == 0 || string(args[0]) != ddl.NameDelDocs {
		return nil, errors.New("unexpected command")
	}
	return c.shared.RunForwarded(ctx, api.Caller{Proto: 2}, args)
}
