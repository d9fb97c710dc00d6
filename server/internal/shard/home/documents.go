package home

import (
	"context"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/generic"
)

// topicDelDocs asks a group's leader to run a RAFT.DELDOCS.
var topicDelDocs = api.NewTopic[[][]byte, []byte]("search.deldocs", api.GroupJSON{})

// DeleteDocuments runs an authorized RAFT.DELDOCS in the group that serves its cursor, and returns the RESP2 reply.
// It asks the groups in turn, because this node's slot map may be out of date. The error is generic.ErrOtherGroup
// if no group serves the cursor now.
func (l *Link) DeleteDocuments(ctx context.Context, args [][]byte) ([]byte, error) {
	for _, g := range l.state().Groups {
		reply, err := topicDelDocs.Call(ctx, l.callIdempotent, g.Name, args)
		if err != nil || !errors.Is(replyError(reply), generic.ErrOtherGroup) {
			return reply, err
		}
	}
	return nil, generic.ErrOtherGroup
}

func (l *Link) handleDelDocs(ctx context.Context, args [][]byte) ([]byte, error) {
	if len(args) == 0 || string(args[0]) != generic.NameDelDocs {
		return nil, errors.New("unexpected command")
	}
	return l.Execute(ctx, api.Caller{Proto: 2}, args)
}
