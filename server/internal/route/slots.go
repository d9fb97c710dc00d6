package route

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// defaultLeaderWait is used if Config.LeaderWait is 0.
const defaultLeaderWait = 3 * time.Second

// slotState mirrors the replicated state that routing by slot needs, so that commands take no lock.
type slotState struct {
	view      atomic.Pointer[shardView]
	crossSlot atomic.Int64 // the setting
	routing   atomic.Bool  // the cluster version allows routing
}

type shardView struct {
	state   *shard.State
	changed chan struct{} // closed when the view is replaced
}

// Init subscribes to the state machine. Call it once, before the first Route is used.
func (c *Config) Init() {
	c.Machine.OnShards(func(_, after *shard.State) { c.slots.set(after) })
	c.Machine.OnSettings(func(s *system.State) {
		if mode := s.Setting(system.CrossSlot); c.slots.crossSlot.Swap(mode) != mode {
			if c.crossSlot.reset(); mode == system.CrossSlotCount {
				go c.countLinks()
			}
		}
		c.slots.routing.Store(s.Effective() >= feature.Routing)
		c.slots.set(s.Shards())
	})
}

func (s *slotState) set(state *shard.State) {
	if old := s.view.Swap(&shardView{state, make(chan struct{})}); old != nil {
		close(old.changed)
	}
}

// ShardState returns the sharding state, or nil if the cluster was never sharded.
func (r *Route) ShardState() *shard.State { return r.cfg.ShardState() }

// ShardState is like Route.ShardState. It takes no lock.
func (c *Config) ShardState() *shard.State { return c.slots.view.Load().state }

// Wait returns how long a command waits for a slot that is moving.
func (c *Config) Wait() time.Duration { return cmp.Or(c.LeaderWait, defaultLeaderWait) }

// SeparatesSlots reports whether the commands of different slots may run in another order than they were sent.
func (r *Route) SeparatesSlots() bool {
	return r.ShardState() != nil || r.cfg.slots.crossSlot.Load() == system.CrossSlotSplit
}

// ChecksSlots reports whether the slots of a command matter.
func (r *Route) ChecksSlots() bool {
	return r.ShardState() != nil || r.cfg.slots.crossSlot.Load() != system.CrossSlotAllow
}

// RoutesKeys reports whether the client's keys may be in other groups, to which this node sends its commands.
func (r *Route) RoutesKeys() bool { return r.ShardState().Sharded() && r.Routes() }

// SlotView returns the view for deciding which group runs a command.
func (r *Route) SlotView() View {
	slots, mode, routes := r.cfg.slots.view.Load(), r.cfg.slots.crossSlot.Load(), r.Routes()
	return View{
		Shards: slots.state, changed: slots.changed, Routes: routes,
		Splits: routes && mode == system.CrossSlotSplit, Confined: system.ConfinesToSlot(mode) || slots.state.Sharded(),
	}
}

// CheckSlot returns an *api.MovedError or an *api.SlotDownError unless this group owns a slot, or the slot
// is in transit. It does not wait.
func (r *Route) CheckSlot(slot int) error {
	c := OnSlot(slot)
	_, err := Place(&c, &View{Shards: r.ShardState()})
	return err
}

// AwaitSlot returns the placement of a read of a slot, once the slot is not in transit. Unless routes is set, the client
// is redirected even if this node could route for it.
func (r *Route) AwaitSlot(ctx context.Context, slot int, routes bool) (Placement, error) {
	c, v := OnSlot(slot), r.SlotView()
	v.Routes = v.Routes && routes
	return r.await(ctx, &c, &v, time.Now().Add(r.cfg.Wait()))
}

// await asks Place until a move no longer holds up the command. It keeps v up to date.
func (r *Route) await(ctx context.Context, c *Command, v *View, deadline time.Time) (Placement, error) {
	for expired := false; ; {
		if p, err := Place(c, v); p != Wait {
			return p, err
		}
		if expired {
			return Refuse, stalledMove(v.Shards)
		}
		select {
		case <-v.changed:
		case <-time.After(time.Until(deadline)):
			expired = true
		case <-ctx.Done():
			expired = true
		}
		slots := r.cfg.slots.view.Load()
		v.Shards, v.changed = slots.state, slots.changed
	}
}

func redirectToOwner(s *shard.State, slot int) (Placement, error) {
	owner := s.Owners.At(slot).Group
	if leader, ok := s.LeaderOf(owner); ok {
		return RedirectToGroup, &api.MovedError{Slot: slot, Group: owner, Leader: leader}
	}
	return Refuse, slotDown("Slot %d belongs to group %s, whose leader is not known yet", slot, owner)
}

// inactiveGroup describes why the group of s serves no slots.
func inactiveGroup(s *shard.State) error {
	switch s.Status {
	case shard.Waiting:
		return slotDown("Group %s has not been added to the cluster yet; see RAFT.GROUP ADD", s.Self)
	case shard.Recovered:
		return slotDown("Group %s was recovered, and serves no slots until it is added again; see RAFT.GROUP ADD", s.Self)
	}
	return slotDown("Group %s was removed from the cluster; connect to another group", s.Self)
}

// stalledMove describes the move that s is in.
func stalledMove(s *shard.State) error {
	var m shard.Move
	if s.Out != nil {
		m = s.Out.Move
	} else {
		m = s.In.Move
	}
	return slotDown("The move of slots %s from group %s to group %s has stalled; see RAFT.GROUP LIST", m.Slots, m.Source, m.Target)
}

func slotDown(format string, args ...any) error {
	return &api.SlotDownError{Reason: fmt.Sprintf(format, args...)}
}

// PeerEndpoint is like Endpoint, for a node of another group.
func (r *Route) PeerEndpoint(n shard.Node) (host string, port int) {
	return r.port.Endpoint(system.Member{Raft: n.Raft, RESP: n.RESP}, api.Ports{Outside: n.Outside})
}

// moved returns the reply that sends the client to another group. It is never REDIRECT, which names no slot.
func (r *Route) moved(e *api.MovedError) resp.Error {
	switch host, port := r.PeerEndpoint(e.Leader); {
	case r.port.Routed:
		return resp.Error("MOVED " + strconv.Itoa(e.Slot) + " " + e.Group)
	case port != 0:
		return resp.Error("MOVED " + strconv.Itoa(e.Slot) + " " + host + ":" + strconv.Itoa(port))
	case r.port.Outside:
		return ErrNoOutside
	}
	return resp.ErrClusterDown
}
