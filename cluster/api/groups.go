package api

import (
	"context"
	"errors"

	"github.com/raftkv/raftkv/fsm/shard"
)

// Groups administers the groups of a cluster, and carries requests between them. Its methods work on any
// node of any group. Routing does not need it, because the owners and their addresses are replicated
// state (fsm.Shards).
type Groups interface {
	GroupCalls
	// Change returns once the home group has committed the new plan. Slots then move in the background.
	Change(ctx context.Context, c GroupChange) error
	// List asks each group's leader for its status, and returns the groups sorted by name. An unsharded
	// cluster has the one group shard.Home.
	List(ctx context.Context) []GroupStatus
	// Upgrade raises all groups to the newest cluster version that their nodes support. It refuses, and
	// changes nothing, if a node is down or has an older binary than another. A dry run stops after that check.
	Upgrade(ctx context.Context, dryRun bool) (Upgrade, error)
	// Stats returns this process's counters without blocking.
	Stats() MoveStats
}

// GroupCalls sends requests to the leaders of groups. Requests and responses are opaque and limited to
// MaxQuery bytes.
type GroupCalls interface {
	// Handle sets the function that answers a topic while this node leads. Leadership is not confirmed, so
	// a handler that must see all committed entries needs a read barrier. A topic name is part of the wire
	// format.
	Handle(topic string, h GroupHandler)
	// Call runs a request at the leader of a group, which may be this node's. It sends the request again
	// only if it had no effect. The error is a *RefusedError with the text of the handler's error, or wraps
	// ErrNoLeader or ErrUnknownOutcome.
	Call(ctx context.Context, group, topic string, request []byte) ([]byte, error)
}

// A GroupHandler answers a request from a node of the named group. It may return a NotLeaderError or
// ErrNoLeader only if the request had no effect; Call then tries the next leader.
type GroupHandler func(ctx context.Context, from string, request []byte) ([]byte, error)

// ErrNotSent means that a request to another group did not leave this node.
var ErrNotSent = errors.New("cannot connect")

// GroupOp is the kind of a GroupChange.
type GroupOp string

// The changes. Each one rebalances the slots that are not pinned.
const (
	AddGroup    GroupOp = "add"
	RemoveGroup GroupOp = "remove"
	PinSlots    GroupOp = "pin"
	UnpinSlots  GroupOp = "unpin"
)

// GroupChange is an operator's request to change the groups or the plan.
type GroupChange struct {
	Op    GroupOp
	Name  string      // not for UnpinSlots
	Raft  string      // AddGroup: the Raft address of any of the group's nodes
	Slots shard.Range // PinSlots and UnpinSlots
	// Force lets AddGroup replace a lost group with an empty one. Otherwise it accepts a long pause for
	// slots that change faster than they can be copied.
	Force bool
}

// GroupStatus describes a group. If Unreachable is set, only the fields above it are valid, and they are
// the last known values.
type GroupStatus struct {
	Name     string
	ID       string
	Draining bool
	Leader   string // node ID
	Nodes    []shard.Node
	Slots    []shard.Range
	Planned  int // slots that the group will own when all moves are done
	Leaving  int // slots that it has yet to give to other groups

	Unreachable string // why its leader did not answer

	Status      shard.Status
	Version     uint64 // cluster version
	Keys, Bytes int64
	Move        *MoveStatus // its outgoing move, or nil
	Blocked     string      // why slots that should leave do not; normally empty
	Stats       MoveStats   // of its leader
}

// MoveStatus describes a move in progress.
type MoveStatus struct {
	Slots       shard.Range
	Target      string
	Phase       shard.Phase
	Sent, Bytes int64 // bytes sent so far, and the estimated size of the slots
}

// MoveStats counts the outgoing moves that one process has led.
type MoveStats struct {
	Completed, Canceled int64
	Slots, Bytes        int64
	// PauseMicros is the total time for which writes to moving slots had to wait, and MaxPauseMicros the
	// longest such pause.
	PauseMicros, MaxPauseMicros int64
}
