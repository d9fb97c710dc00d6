package route

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Place decides where a command runs. It does no I/O. The error is the reply for Refuse and RedirectToGroup.
//
// Place is called up to three times for a command, because each decision depends on the previous one. At dispatch, it
// decides whether the command spans groups. When the batch runs, it decides which group owns the command's slot.
// Finally, one call for the whole batch decides how this group runs it.
func Place(c *Command, v *View) (Placement, error) {
	switch {
	case v.Behind && v.mayMisplace(c):
		return CatchUp, nil

	// It spans groups, so no transaction can hold it.
	case c.Reach == spec.HomeGroup && v.Grouped:
		return unless(c.InMulti, errHomeInMulti, AtHome)
	case c.Reach == spec.AllGroups && v.Grouped && !v.Trusted:
		return unless(c.InMulti || c.Wrapped, spec.ErrGathersInUnit, Gather)
	case c.Reach.IsKeyspace() && !c.Wrapped && v.routesKeys():
		return unless(c.InMulti, errKeyspaceInMulti, EachGroup)

	// Its keys are in several slots.
	case c.CrossSlot != nil && c.Reach == spec.ManySlots && !c.Wrapped && v.Splits:
		return Split, nil
	case c.CrossSlot != nil && v.Confined:
		return Refuse, c.CrossSlot

	// This group does not serve its slot now.
	case v.Shards != nil && !guard.Serves(v.Shards, c.Scope, c.Logged):
		switch access := v.Shards.Access(c.Slot); {
		case c.Keyed && access == shard.Foreign && v.Routes:
			return RouteToGroup, nil
		case c.Keyed && access == shard.Foreign:
			return redirectToOwner(v.Shards, c.Slot)
		case c.Keyed && access == shard.Unavailable:
			return Refuse, inactiveGroup(v.Shards)
		}
		return Wait, nil

	// This group runs it.
	case !c.Logged && !c.Blocks && (v.Role != Follower || v.ReadsLocally):
		return Read, nil
	case v.Role == Leader:
		return Propose, nil
	case !c.Logged && v.ReadsLocally, !c.Modifies && v.Level != api.Linearizable: // these must work without a leader
		return ReadAlone, nil
	case v.Forwards:
		return Forward, nil
	case v.Role == NoLeader: // the log waits for an election
		return Propose, nil
	case c.Modifies && !c.Keyed: // MOVED needs a slot
		return CallLeader, nil
	case !c.Modifies && (!c.Keyed || v.ReadsLocally):
		return ReadAlone, nil
	}
	return RedirectToLeader, nil
}

// A Placement is where and how a command runs.
type Placement uint8

// The placements within this group.
const (
	Read             Placement = iota // read this node's state, after a barrier that the batch shares
	ReadAlone                         // like Read, on a node that does not lead, for a command that may block or needs no entry
	Propose                           // append it to the log
	Forward                           // have the leader append it, and build the reply here
	CallLeader                        // have the leader run it and send the reply
	RedirectToLeader                  // answer MOVED or REDIRECT
)

// The other placements.
const (
	RouteToGroup    Placement = RedirectToLeader + 1 + iota // send it to the group of its slot
	Split                                                   // send one call per slot
	RedirectToGroup                                         // answer MOVED
	AtHome                                                  // send it to the home group's leader
	Gather                                                  // ask the leaders of all groups, and merge their parts
	EachGroup                                               // send it to every group, and combine the replies
	Wait                                                    // ask again when a move has advanced
	CatchUp                                                 // ask again after a read barrier
	Refuse                                                  // answer with the error
)

// InGroup reports whether this node's group runs the command.
func (p Placement) InGroup() bool { return p <= RedirectToLeader }

// IsRouted reports whether the router runs the command.
func (p Placement) IsRouted() bool { return p == RouteToGroup || p == Split }

// A Command is what Place needs to know of a command, a transaction or a batch.
type Command struct {
	spec.Scope
	CrossSlot error         // why it does not fit into one slot, or nil. Scope then has the first key's slot.
	Decl      *spec.Command // names it in the statistics of CrossSlot
	Reach     spec.Reach
	Wrapped   bool // it has a prefix such as RAFT.ONCE, which only one group can record
	InMulti   bool
	Logged    bool // it needs a log entry
	Modifies  bool // it may change data; a read-only script may be Logged without that
	Blocks    bool
}

// NewCommand describes a call whose arity is valid.
func NewCommand(decl *spec.Command, args [][]byte) Command {
	c := Command{Decl: decl, Reach: decl.Reach, Wrapped: decl.Prefix != nil, Logged: decl.Kind == spec.Write, Modifies: decl.Kind == spec.Write}
	c.CrossSlot = c.Add(decl, args)
	return c
}

// OnSlot describes a read of one slot.
func OnSlot(slot int) Command { return Command{Scope: spec.Scope{Slot: slot, Keyed: true}} }

// Role is a node's role in its group.
type Role uint8

// The roles.
const (
	Leader Role = iota
	Follower
	NoLeader
)

// A View is what Place needs to know of the node and the client. The zero value is a leader that has all slots. A caller
// fills in only the part that its question depends on; see Route.SlotView and Route.GroupView.
type View struct {
	// The groups.
	Grouped bool // the cluster has several groups, or this group is waiting to join one
	Behind  bool // the log may hold changes to the groups that this node has not applied
	Trusted bool // another node has authorized the command, so its user is unknown here
	Plain   bool // the client sees all groups as one Redis

	// The slots.
	Shards   *shard.State    // nil if the cluster was never sharded
	changed  <-chan struct{} // closed when Shards is out of date
	Routes   bool            // this node serves the client the slots of other groups
	Splits   bool            // see Route.SplitsCrossSlot
	Confined bool            // see Route.RefusesCrossSlot

	// This group.
	Role         Role
	Level        api.LevelKind
	ReadsLocally bool // see Route.ReadsLocally
	Forwards     bool // see Route.ForwardsWrites
}

func (v *View) routesKeys() bool { return v.Routes && v.Shards.Sharded() }

// mayMisplace reports whether the log entries that this node has yet to apply could change a command's placement, in a
// way that the state machine would not catch. For example, a restarted node has the settings of its snapshot, which
// may predate the sharding of the cluster.
func (v *View) mayMisplace(c *Command) bool {
	switch {
	case c.Reach == spec.HomeGroup:
		return v.Shards == nil
	case !v.Plain, v.Level == api.Unbounded && !c.Logged:
		return false
	case c.Reach == spec.AllGroups, c.Reach.IsKeyspace() && !c.Wrapped:
		return !v.routesKeys()
	case v.Shards != nil && !v.Routes:
		return c.Keyed || c.CrossSlot != nil
	}
	return c.Reach == spec.ManySlots && c.CrossSlot != nil && !v.Splits
}

const (
	errHomeInMulti     resp.Error = "ERR with several groups, a transaction cannot change functions or loaded scripts"
	errKeyspaceInMulti resp.Error = "ERR with several groups, a transaction stays within one slot, and cannot use all keys"
)

func unless(refused bool, refusal resp.Error, p Placement) (Placement, error) {
	if refused {
		return Refuse, refusal
	}
	return p, nil
}
