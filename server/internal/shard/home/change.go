package home

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// maxChange caps a command for the home group, so that its JSON fits into api.MaxQuery.
const maxChange = 16 << 20

// Change is an authorized command that the home group must run: a change to the users or settings, or a
// data command whose reach is spec.HomeGroup.
type Change struct {
	Args [][]byte
	// Prefix precedes Args in the call of Config.Execute.
	Prefix [][]byte `json:",omitempty"`
	// Condition precedes Prefix and Args. Older binaries ignore it.
	Condition [][]byte `json:",omitempty"`
}

// Change runs c in the home group, and returns its RESP2 reply once all groups and this node have the result. An
// error reply is returned as an error.
func (l *Link) Change(ctx context.Context, c Change) ([]byte, error) {
	if err := l.checkEnrolled(); err != nil {
		return nil, err
	}
	if isScriptLoad(c.Args) {
		return l.loadScript(ctx, c)
	}
	return l.run(ctx, c)
}

func (l *Link) run(ctx context.Context, c Change) ([]byte, error) {
	const overhead = 8
	size := 0
	for _, arg := range c.Args {
		size += len(arg) + overhead
	}
	if size > maxChange {
		return nil, api.Refusef("with several groups, this command may have at most %d bytes", maxChange)
	}
	ctx, cancel := context.WithTimeout(ctx, workTimeout)
	defer cancel()
	reply, err := topicRun.Call(ctx, l.Groups.CallWrite, shard.Home, c)
	if errors.Is(err, api.ErrNoLeader) {
		return nil, resp.ErrHomeDown
	}
	if err == nil {
		err = replyError(reply)
	}
	if err == nil && !l.Leads() {
		if _, err := l.Replica.FollowerBarrier(ctx); err != nil {
			return nil, api.ErrUnknownOutcome
		}
	}
	return reply, err
}

func (l *Link) handleRun(ctx context.Context, c Change) ([]byte, error) {
	if len(c.Args) == 0 {
		return nil, errors.New("no command")
	}
	for i := 2; system.IsUsersSet(c.Args) && i < len(c.Args); i += 2 {
		if len(c.Args[i+1]) == 0 && l.Users.Table().Get(string(c.Args[i])).Defined() {
			return nil, api.Refusef("The user %q is defined in the home group's configuration: remove it there first, or disable it with ACL SETUSER", c.Args[i])
		}
	}
	if reply, ok := l.reloadLibrary(ctx, c.Args); ok {
		return reply, nil
	}
	reply, err := l.Execute(ctx, api.Caller{Proto: 2}, slices.Concat(c.Condition, c.Prefix, c.Args))
	if errors.Is(err, api.ErrDiskFull) {
		// Return an error reply. A Go error would reach the calling node as plain text, without the RESP error code.
		return []byte("-" + resp.ErrDiskFull + "\r\n"), nil
	}
	if err != nil || replyError(reply) != nil {
		return reply, err
	}
	name := spec.Upper(c.Args[0])
	if name == generic.NameSession {
		l.announceClose(ctx, c.Args)
		return reply, nil
	}
	request := syncRequest{Revision: l.state().Common, FlushEval: name == "SCRIPT" && spec.Upper(c.Args[1]) == "FLUSH"}
	failed := l.spread(ctx, request, isScriptLoad(c.Args))
	if len(failed) > 0 {
		reply = []byte("-UNKNOWN the home group has applied the change, but these groups have not confirmed it and will catch up later: " + strings.Join(failed, ", ") + "\r\n")
	}
	return reply, nil
}

// eachGroup calls fn concurrently for all groups but the home group, and returns those for which it failed.
func (l *Link) eachGroup(fn func(group string) error) (failed []string) {
	groups := l.state().Groups
	errs := make([]error, len(groups))
	var wg sync.WaitGroup
	for i, g := range groups {
		if g.Name != shard.Home {
			wg.Go(func() { errs[i] = fn(g.Name) })
		}
	}
	wg.Wait()
	for i, g := range groups {
		if _, listed := l.state().Group(g.Name); listed && errs[i] != nil {
			failed = append(failed, g.Name)
		}
	}
	return failed
}
