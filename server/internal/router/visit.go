package router

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// This file keeps a client's bounded and local reads from going back in time. A replica may lack what the client has
// seen elsewhere, so the client's reads are linearizable at first if another node serves the group or slots have moved.

// A visit is a client's use of one replica of a group, while the slots have the same owners.
type visit struct {
	group   string
	link    *tunnel.Link // nil for the client's own node
	owners  shard.Table
	current bool // the replica has all that the client has seen
}

// visits holds a client's latest visit to each group.
type visits struct {
	list []*visit
	// initial is the owners when the client began, until they prove to be out of date. Under them, the client has seen
	// nothing of a group that it has not visited.
	initial shard.Table
}

// at returns the visit to a group's replica.
func (vs *visits) at(state *shard.State, group string, link *tunnel.Link) *visit {
	if group == state.Self {
		link = nil
	}
	for _, v := range vs.list {
		if v.group != group {
			continue
		}
		if v.link != link || !sameTable(v.owners, state.Owners) {
			v.link, v.current = link, false
		}
		v.owners = state.Owners
		return v
	}
	v := &visit{group: group, link: link, owners: state.Owners, current: sameTable(vs.initial, state.Owners)}
	vs.list = append(vs.list, v)
	return v
}

// moved records that a slot is not where the client's node believes.
func (vs *visits) moved() {
	vs.initial = nil
	for _, v := range vs.list {
		v.current = false
	}
}

// sameTable usually needs no comparison, because tables are immutable and shared.
func sameTable(a, b shard.Table) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}

// CatchUp must precede a bounded or local read of the client's own node. It calls barrier if that replica may lack
// something that the client has seen in another group.
func (c *Client) CatchUp(barrier func() error) (err error) {
	state := c.router.state()
	if v := c.visits.at(state, state.Self, nil); !v.current {
		err = barrier()
		v.current = err == nil
	}
	return err
}
