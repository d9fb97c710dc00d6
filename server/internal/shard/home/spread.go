package home

import (
	"bytes"
	"context"
	"crypto/sha1"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp/spec"
)

// reloadTimeout is how long SCRIPT LOAD waits for other groups if this group already has the script.
const reloadTimeout = time.Second

// confirmation states that a group has a revision of the common state. It is zero from older binaries.
type confirmation struct {
	Group, ID string
	Revision  uint64
}

func (l *Link) handleRevision(_ context.Context, c confirmation) (uint64, error) {
	if l.state().Has(c.Group, c.ID) && !l.isConfirmed(c) {
		l.confirmed.Store(c.Group, c)
	}
	return l.state().Common, nil
}

func (l *Link) isConfirmed(c confirmation) bool {
	stored, _ := l.confirmed.Load(c.Group)
	last, _ := stored.(confirmation)
	return last.ID == c.ID && last.Revision >= c.Revision
}

// spread brings the other groups up to a revision, and returns those that have not confirmed it. It skips
// groups that have confirmed the revision before, so a command that changes nothing contacts no group. If
// optional is set, it also skips groups that are down, and reports no failures.
func (l *Link) spread(ctx context.Context, request syncRequest, optional bool) (failed []string) {
	failed = l.eachGroup(func(group string) error {
		g, _ := l.state().Group(group)
		c := confirmation{group, g.ID, request.Revision}
		if !request.FlushEval && l.isConfirmed(c) || optional && slices.Contains(l.Groups.Down(ctx), group) {
			return nil
		}
		_, err := topicSync.Call(ctx, l.CallIdempotent, group, request)
		if err == nil {
			l.confirmed.Store(group, c)
		}
		return err
	})
	if optional {
		return nil
	}
	return failed
}

func isScriptLoad(args [][]byte) bool {
	return len(args) == 3 && spec.Upper(args[0]) == "SCRIPT" && spec.Upper(args[1]) == "LOAD"
}

// loadScript runs SCRIPT LOAD, which succeeds without the groups that are down: they copy the script when they
// return, and clients handle NOSCRIPT. Only a script that is new to this group needs the home group.
func (l *Link) loadScript(ctx context.Context, c Change) ([]byte, error) {
	if _, err := l.Replica.FollowerBarrier(ctx); err != nil {
		return nil, err
	}
	text := c.Args[2]
	if !l.Machine.HasLoadedScript(text) {
		reply, err := l.run(ctx, c)
		if err == nil && !l.Machine.HasLoadedScript(text) && l.Sync(ctx) != nil { // this group counted as down
			return nil, api.ErrUnknownOutcome
		}
		return reply, err
	}
	if !slices.Contains(l.Groups.Down(ctx), shard.Home) { // a concurrent load may not have reached all groups yet
		ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
		defer cancel()
		if _, err := l.run(ctx, c); err != nil && err.Error() == api.ErrAuthorChanged.Error() {
			return nil, err
		}
	}
	return fmt.Appendf(nil, "$40\r\n%x\r\n", sha1.Sum(text)), nil
}

// reloadLibrary answers a FUNCTION LOAD of a library that all groups have. Running it would raise the revision.
func (l *Link) reloadLibrary(ctx context.Context, args [][]byte) (reply []byte, ok bool) {
	valid := len(args) == 3 || len(args) == 4 && spec.Upper(args[2]) == "REPLACE"
	if !valid || spec.Upper(args[0]) != "FUNCTION" || spec.Upper(args[1]) != "LOAD" {
		return nil, false
	}
	if _, err := l.Replica.ReadBarrier(ctx); err != nil {
		return nil, false
	}
	common := l.Machine.Common()
	s := common.System.Shards()
	for _, g := range s.Groups {
		if g.Name != shard.Home && !l.isConfirmed(confirmation{g.Name, g.ID, s.Common}) {
			return nil, false
		}
	}
	for _, library := range common.Libraries.List() {
		if bytes.Equal(library.Code, args[len(args)-1]) {
			return fmt.Appendf(nil, "$%d\r\n%s\r\n", len(library.Name), library.Name), true
		}
	}
	return nil, false
}
