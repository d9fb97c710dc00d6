package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/shard/gather"
)

// callMargin is added to the timeout of a call to another group, so that the group's own timeouts expire first.
const callMargin = 10 * time.Second

const (
	errUnsettled    resp.Error = "TRYAGAIN Some slots are moving or have no active group, or the index is changing"
	errPartTooLarge resp.Error = "ERR the result of one group exceeds 31 MiB; ask for fewer rows or fields"
	errNoMemory                = resp.Error(resp.ErrWorkingMemory) // as a groupResponse carries it
)

// searchTopic asks a group's leader for its part of a command.
func (e *Engine) searchTopic() api.Topic[groupRequest, groupResponse] {
	return api.NewTopic[groupRequest, groupResponse]("search", partCodec{machine: e.Machine})
}

// A groupRequest asks a group for its part of a command. The coordinator has authorized it for this revision.
type groupRequest struct {
	Args     [][]byte
	Revision uint64
	Scope    scope
}

// A groupResponse has one of its fields set.
type groupResponse struct {
	Part     *part
	Error    resp.Error
	Outdated bool // the index has another revision in this group
}

func (e *Engine) serveGroups() {
	if e.Groups != nil {
		api.HandleGroups(e.Groups, e.searchTopic(), e.serveGroup)
		api.HandleGroups(e.Groups, topicAdmit, e.serveAdmit)
	}
}

// serveGroup answers the coordinator of another group.
func (e *Engine) serveGroup(ctx context.Context, r groupRequest) (groupResponse, error) {
	if len(r.Args) < 2 || len(r.Args) < 3 && !bytes.EqualFold(r.Args[0], []byte("FT.INFO")) {
		return groupResponse{}, errors.New("malformed request")
	}
	now, err := e.Cluster.FollowerBarrier(ctx)
	if err != nil {
		return groupResponse{}, err
	}
	response, err := e.runPart(ctx, r, now)
	if response.Outdated {
		_ = e.SyncHome(ctx) // the coordinator asks again
	}
	return response, err
}

// runPart answers a request from this node's state.
func (e *Engine) runPart(ctx context.Context, r groupRequest, now int64) (response groupResponse, err error) {
	t := e.current()
	if def := t.catalog.Resolve(string(r.Args[1])); def == nil || def.Revision() != r.Revision {
		return groupResponse{Outdated: true}, nil
	}
	j, err := e.parse(t, Call{Args: r.Args, Authorize: func(*schema.Definition) error { return nil }})
	if err == nil {
		err = e.awaitTicks(ctx, now, func() (err error) {
			response.Part, err = e.runAlone(ctx, j, now, r.Scope)
			return err
		})
	}
	if reply, ok := errors.AsType[resp.Error](err); ok {
		return groupResponse{Error: reply}, nil
	}
	if errors.Is(err, errOutdated) {
		return groupResponse{Outdated: true}, nil
	}
	return response, err
}

// readGroups coordinates a call. It asks all groups again until their parts cover every slot exactly once.
func (e *Engine) readGroups(ctx context.Context, c Call, now int64) (Reply, error) {
	if e.Machine.Catalog().Resolve(string(c.Args[1])) == nil {
		if err := e.syncDefinitions(ctx); err != nil {
			return nil, err
		}
	}
	return gather.Repeat(ctx, gather.QueryPolicy(e.Groups, errUnsettled), func() (Reply, error) {
		reply, err := e.tryGroups(ctx, c, now)
		if errors.Is(err, errOutdated) {
			return nil, cmp.Or(e.syncDefinitions(ctx), gather.ErrOutdated)
		}
		return reply, err
	})
}

// syncDefinitions waits until this node has the home group's definitions.
func (e *Engine) syncDefinitions(ctx context.Context) error {
	if err := e.SyncHome(ctx); err != nil {
		return err
	}
	_, err := e.Cluster.FollowerBarrier(ctx)
	return err
}

func (e *Engine) tryGroups(ctx context.Context, c Call, now int64) (Reply, error) {
	j, err := e.parse(e.current(), c)
	if err != nil {
		return nil, err
	}
	if j.partial = true; !j.op.needsIndex() {
		return j.reply(ctx, nil)
	}
	s := scope{Partial: true}
	if j.op.needsStatistics() {
		parts, err := e.gather(ctx, j, scope{Partial: true, Counting: true}, now)
		if err != nil {
			return nil, err
		}
		s.Statistics = parts[0].Statistics
		for _, p := range parts[1:] {
			s.Statistics.Add(p.Statistics)
		}
	}
	parts, err := e.gather(ctx, j, s, now)
	if err != nil {
		return nil, err
	}
	return j.reply(ctx, parts)
}

// gather returns the parts of all groups, in the order of their names. This node answers for its own group.
func (e *Engine) gather(ctx context.Context, j *job, s scope, now int64) ([]*part, error) {
	state := e.Machine.Shards()
	request := groupRequest{Args: j.Args, Revision: j.indexer.def.Revision(), Scope: s}
	responses, failure := gather.Each(state, func(group string) (groupResponse, error) {
		if group == state.Self {
			return e.runPart(ctx, request, now)
		}
		return e.ask(ctx, group, request, j.op.timeout())
	})
	var parts []*part
	var slots []shard.Range
	for _, r := range responses {
		switch {
		case r.Outdated:
			return nil, errOutdated
		case r.Error != "":
			return nil, r.Error
		case r.Part != nil:
			parts, slots = append(parts, r.Part), append(slots, r.Part.Slots...)
		}
	}
	if faults.On(faults.UncheckedSlots) && len(parts) > 0 {
		return parts, nil
	}
	return parts, gather.Check(slots, failure)
}

func (e *Engine) ask(ctx context.Context, group string, r groupRequest, timeout time.Duration) (groupResponse, error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxWait+timeout+callMargin)
		defer cancel()
	}
	response, err := gather.RetryUnknown(ctx, func() (groupResponse, error) { return e.searchTopic().Call(ctx, e.Groups.Call, group, r) })
	if refused, ok := errors.AsType[*api.RefusedError](err); ok && refused.Reason == errPartTooLarge.Error() {
		return groupResponse{Error: errPartTooLarge}, nil
	} else if err != nil {
		return groupResponse{}, &api.SlotDownError{Reason: "The query needs every group: " + err.Error()}
	}
	return response, nil
}

// heldSlots caches the slots of one sharding state, because listing them takes time for each pinned slot.
type heldSlots struct {
	state  *shard.State
	ranges []shard.Range
}

// readableSlots returns the slots that a group in the given state answers for. The caller must not modify them.
func (e *Engine) readableSlots(s *shard.State) []shard.Range {
	if !s.Sharded() {
		return allSlots
	}
	if s.Status != shard.Active {
		return nil
	}
	held := e.held.Load()
	if held == nil || held.state != s {
		held = &heldSlots{s, s.Held().Ranges()}
		e.held.Store(held)
	}
	return held.ranges
}

var allSlots = []shard.Range{shard.All()}
