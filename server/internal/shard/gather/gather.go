// Package gather runs a read that names no keys in every group of a sharded cluster. It knows no command.
//
// Each group answers with a part: its share of the result, and the slots that it covers. Repeat asks the groups until
// their parts cover every slot exactly once. The caller of Repeat supplies the request, the transport and the error for
// a timeout. A Gatherer calls Repeat for the commands whose parts the state machine computes and merges.
//
// The client's node answers for its own group, and asks the leaders of the others, each of which runs its own barrier.
// The result thus has every earlier write, but is no snapshot across groups.
package gather

import (
	"context"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

const (
	// callTimeout is how long another group may take for its part.
	callTimeout = time.Minute
	// maxPart leaves room in a message for the part's slots.
	maxPart = api.MaxQuery - 256<<10
)

const (
	errUnsettled resp.Error = "TRYAGAIN Some slots are moving or have no active group"
	errTooLarge  resp.Error = "ERR the result of one group exceeds 31 MiB; ask for fewer keys or a shorter range"
)

// Cluster is this node's Raft group.
type Cluster interface {
	// FollowerBarrier waits until this node has applied everything acknowledged before the call, and returns the
	// leader's clock.
	FollowerBarrier(ctx context.Context) (now int64, err error)
	// Tick waits until log time has reached now.
	Tick(ctx context.Context, now int64) error
}

// A Gatherer asks the groups for their parts, and answers for this node's group. It is safe for concurrent use.
type Gatherer struct {
	machine *fsm.Machine
	cluster Cluster
	groups  api.Groups
	topic   api.Topic[Request, response]
}

// New returns a Gatherer that answers other groups from now on.
func New(m *fsm.Machine, cluster Cluster, groups api.Groups) *Gatherer {
	g := &Gatherer{m, cluster, groups, api.NewTopic[Request, response]("gather", codec{machine: m})}
	api.HandleGroups(groups, g.topic, g.serve)
	return g
}

// A Request is an authorized call. The field names of Request and response are part of the wire format.
type Request struct {
	DB          int
	Args        [][]byte
	Permissions []byte // as in entry.Caller; each group checks the keys that it finds
}

// A response has a part, or the command's error.
type response struct {
	Part  fsm.Part
	Error resp.Error
}

// codec encodes responses with gob, which copies a part twice. If the sender or the receiver has no memory for the
// copies, codec replaces the response with an OOM error.
type codec struct {
	api.Gob
	machine *fsm.Machine
}

const gobCopies = 2

var noMemory = response{Error: resp.Error(resp.ErrWorkingMemory)}

// EncodeResponse implements api.Codec.
func (c codec) EncodeResponse(r any, err error) ([]byte, error) {
	meter := c.machine.NewMeter()
	defer meter.Finish()
	if !meter.Reserve(gobCopies * len(r.(response).Part.Data)) {
		r = noMemory
	}
	return c.Gob.EncodeResponse(r, err)
}

// DecodeResponse implements api.Codec.
func (c codec) DecodeResponse(body []byte, r any) error {
	meter := c.machine.NewMeter()
	defer meter.Finish()
	if !meter.Reserve(gobCopies * len(body)) {
		*r.(*response) = noMemory
		return nil
	}
	return c.Gob.DecodeResponse(body, r)
}

// Gather returns parts that cover every slot exactly once. The caller has run a read barrier, whose result is now.
func (g *Gatherer) Gather(ctx context.Context, r Request, now int64) ([][]byte, error) {
	return Repeat(ctx, QueryPolicy(g.groups, errUnsettled), func() ([][]byte, error) { return g.try(ctx, r, now) })
}

func (g *Gatherer) try(ctx context.Context, r Request, now int64) (parts [][]byte, _ error) {
	state := g.machine.Shards()
	if state == nil {
		return nil, errUncovered
	}
	responses, failure := Each(state, func(group string) (response, error) {
		if group == state.Self {
			return g.read(ctx, r, now)
		}
		return g.ask(ctx, group, r)
	})
	var slots []shard.Range
	for _, each := range responses {
		if each.Error != "" {
			return nil, each.Error
		}
		if len(each.Part.Slots) > 0 {
			parts, slots = append(parts, each.Part.Data), append(slots, each.Part.Slots...)
		}
	}
	return parts, Check(slots, failure)
}

func (g *Gatherer) ask(ctx context.Context, group string, r Request) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answer, err := RetryUnknown(ctx, func() (response, error) { return g.topic.Call(ctx, g.groups.Call, group, r) })
	if err != nil {
		return response{}, &api.SlotDownError{Reason: "The query needs every group: " + err.Error()}
	}
	return answer, nil
}

// serve answers a node of another group.
func (g *Gatherer) serve(ctx context.Context, r Request) (response, error) {
	if len(r.Args) == 0 {
		return response{}, errors.New("malformed request")
	}
	now, err := g.cluster.FollowerBarrier(ctx)
	if err != nil {
		return response{}, err
	}
	answer, err := g.read(ctx, r, now)
	if len(answer.Part.Data) > maxPart {
		return response{Error: errTooLarge}, nil
	}
	return answer, err
}

// read computes this group's part.
func (g *Gatherer) read(ctx context.Context, r Request, now int64) (response, error) {
	if g.machine.NeedsUpgrade(r.Args) { // another group has finalized an upgrade first
		return response{}, nil
	}
	cmd := entry.Command{Args: r.Args, Caller: &entry.Caller{Permissions: r.Permissions}}
	for range 3 { // one Tick is enough unless a snapshot is installed in between
		switch part, err := g.machine.ReadPart(r.DB, &cmd, now); {
		case err == nil:
			return response{Part: part}, nil
		case !errors.Is(err, fsm.ErrTickNeeded):
			return response{Error: resp.Error(err.Error())}, nil
		}
		if err := g.cluster.Tick(ctx, now); err != nil {
			return response{}, err
		}
	}
	return response{}, api.ErrOverloaded
}
