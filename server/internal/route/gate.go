package route

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// homeSlot is the pseudo-slot under which a Gate records a refusal of a command for the home group. Those commands
// keep their order, like the commands of one slot.
const homeSlot = -1

// A Gate decides by slot where each command of a pipeline runs. Once it has refused or redirected a command, it gives
// the same answer to the pipeline's later commands for that slot, even if the slot moves to this group meanwhile. So
// no command overtakes one that the client will send again.
type Gate struct {
	route   *Route
	node    Node
	refused map[int]error // by slot
}

// Node is what a Gate needs from the local node.
type Node interface {
	// CatchUp waits until the node's state is as recent as the session's reads require, or until that has failed.
	CatchUp()
}

// NewGate returns the gate of r's session.
func (r *Route) NewGate(n Node) Gate { return Gate{route: r, node: n} }

// Reset begins a new pipeline.
func (g *Gate) Reset() { g.refused = nil }

// Refuse fails a slot's commands in the rest of the pipeline.
func (g *Gate) Refuse(slot int, err error) {
	if g.refused == nil {
		g.refused = make(map[int]error)
	}
	g.refused[slot] = err
}

// Refusal returns the error with which a slot was refused, or nil.
func (g *Gate) Refusal(slot int) error {
	if g.refused == nil { // even a nil map costs a call
		return nil
	}
	return g.refused[slot]
}

// AnyRefusal is like Refusal, for all slots.
func (g *Gate) AnyRefusal() error {
	for slot, err := range g.refused {
		if slot != homeSlot {
			return err
		}
	}
	return nil
}

// Await returns a command's placement under v, which must come from Route.SlotView. While a slot move blocks the
// command, Await waits and updates v. If *deadline is zero, Await sets it before the first wait, so that several calls
// can share one timeout.
func (g *Gate) Await(ctx context.Context, c *Command, v *View, deadline *time.Time) (Placement, error) {
	p, err := Place(c, v)
	if c.CrossSlot != nil && p != Split {
		if refusal := g.route.CrossSlot(c.Decl, c.CrossSlot); refusal != nil || err == c.CrossSlot {
			return Refuse, cmp.Or(refusal, err)
		}
	}
	if refusal := g.Refusal(c.Slot); refusal != nil && c.Keyed && !p.IsRouted() { // the router checks each slot of its calls
		return Refuse, refusal
	}
	if p.InGroup() || p.IsRouted() {
		return p, nil
	}
	if deadline.IsZero() {
		*deadline = time.Now().Add(g.route.cfg.Wait())
		if status := v.Shards.Status; status == shard.Waiting || status == shard.Recovered {
			g.node.CatchUp() // the group may be active, and this node behind
			*v = g.route.SlotView()
		}
	}
	if p, err = g.route.await(ctx, c, v, *deadline); err != nil && c.Keyed {
		g.Refuse(c.Slot, err)
	}
	return p, err
}

// AwaitOnce is like Await, for a command that shares its view and its deadline with no other.
func (g *Gate) AwaitOnce(ctx context.Context, c Command) (Placement, error) {
	v := g.route.SlotView()
	return g.Await(ctx, &c, &v, new(time.Time))
}

// Check is like Redis Cluster's check of a command that is queued in a transaction. It does not wait, and splits nothing.
// Unless it returns an error, here reports whether this group is expected to run the command.
func (g *Gate) Check(decl *spec.Command, args [][]byte) (here bool, err error) {
	if !g.route.RefusesCrossSlot() {
		return true, nil
	}
	c := NewCommand(decl, args)
	if c.CrossSlot != nil {
		return false, g.route.ExplainCrossSlot(nil, c.CrossSlot)
	}
	if !c.Keyed {
		return true, nil
	}
	return g.CheckSlot(c.Slot)
}

// CheckSlot is like Check, for a slot.
func (g *Gate) CheckSlot(slot int) (here bool, err error) {
	c, v := OnSlot(slot), g.route.SlotView()
	p, err := Place(&c, &v)
	if p != RedirectToGroup {
		return p != RouteToGroup, nil
	}
	if g.Refusal(slot) == nil {
		g.Refuse(slot, err)
	}
	if g.route.port.Routed { // a router gets only one reply, which is EXEC's
		err = nil
	}
	return false, err
}

// AtHome calls run, which executes a command for the home group. If an earlier such command of the pipeline found that
// group unavailable, AtHome returns the same error instead.
func (g *Gate) AtHome(run func() error) error {
	if err := g.Refusal(homeSlot); err != nil {
		return err
	}
	err := run()
	if errors.Is(err, api.ErrNoLeader) || errors.Is(err, resp.ErrHomeDown) {
		g.Refuse(homeSlot, err)
	}
	return err
}
