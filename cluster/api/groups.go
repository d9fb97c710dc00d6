package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/shard"
)

// Groups administers the groups of a cluster, and carries requests between them. Its methods work on any
// node of any group. Routing does not need it, because the owners and their addresses are replicated
// state (Machine.Shards).
type Groups interface {
	GroupCalls
	// CallWrite is like Call for a request that carries a client's write. The handler must propose that write under the lease
	// in its context, and may return ErrExpired only if the request had no effect.
	CallWrite(ctx context.Context, group, topic string, request []byte) ([]byte, error)
	// Change returns once the home group has committed the new plan. Slots then move in the background. It
	// refuses, and changes nothing, if the groups lack the resources for the moves.
	Change(ctx context.Context, c GroupChange) error
	// List asks each group's leader for its status, and returns the groups sorted by name. An unsharded
	// cluster has the one group shard.Home.
	List(ctx context.Context) []GroupStatus
	// Upgrade raises all groups to the newest cluster version that their nodes support. It refuses, and
	// changes nothing, if a node is down or has an older binary than another. A dry run stops after that check.
	Upgrade(ctx context.Context, dryRun bool) (Upgrade, error)
	// RotateSecret replaces the cluster secret on all nodes of all groups. After it has returned nil, no node accepts
	// an earlier secret.
	RotateSecret(ctx context.Context) error
	// Stats returns this process's counters without blocking.
	Stats() MoveStats
	// Down returns the groups that have not answered this group's leader for a few seconds. A follower may
	// wait briefly for its leader.
	Down(ctx context.Context) []string
	// HoldMoves keeps all slots with their owners for a few seconds, as far as possible. Call it before each
	// command that clients send to every group in turn. It may wait for a move that is committing.
	HoldMoves(HoldKind)
	// OnResources sets the function that describes this group before it is assigned slots.
	OnResources(func(context.Context) Resources)
}

// HoldKind selects the time limit of a hold, so that monitors cannot use up the time of scans.
type HoldKind uint8

// The kinds of holds, and their number.
const (
	ScanHold HoldKind = iota
	CountHold
	HoldKinds
)

// Resources describes the memory, disks and archives of a group that may receive slots. It is encoded as
// JSON.
type Resources struct {
	// MaxMemory is the setting, and Capacity the largest keyspace that all members can hold. 0 means no limit.
	MaxMemory, Capacity int64
	Policy              string            // maxmemory-policy
	Members             []MemberResources // of the members that answered
	// With data tiering, Capacity assumes that values go cold, and Memory is how much of the rest every voter can hold.
	// Otherwise Memory is 0.
	Memory int64 `json:",omitempty"`
}

// MemberResources describes one member's disk and archive.
type MemberResources struct {
	ID           string
	Disk         DiskSpace
	Archive      string // its location, or "" if the member does not archive
	ArchiveError string `json:",omitempty"`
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

// CancelChanges assigns every slot to its current owner, and cancels all removals. It does not undo
// finished moves.
const CancelChanges GroupOp = "cancel"

// AddPromoted lists the groups in GroupChange.Promoted, and a promoted home group, under their new UUIDs.
const AddPromoted GroupOp = "add-promoted"

// GroupChange is an operator's request to change the groups or the plan.
type GroupChange struct {
	Op    GroupOp
	Name  string      // not for UnpinSlots and CancelChanges
	Raft  string      // AddGroup: the Raft address of any of the group's nodes
	Slots shard.Range // PinSlots and UnpinSlots
	// Force lets AddGroup replace a lost group with an empty one. It also allows evictions and a long pause
	// for busy slots, and overrides every failed check except those that show the change to be impossible.
	Force bool
	// Promoted maps the name of each promoted group, other than home, to the Raft address of one of its nodes.
	Promoted map[string]string `json:",omitempty"`
}

// GroupOutdated is the reported status of an active group whose log lacks slots that it is known to have taken.
const GroupOutdated shard.Status = "outdated"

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
	// Moved has the slots that the latest change has taken from the group so far, with their owners.
	Moved shard.Table `json:",omitempty"`

	Unreachable string // why its leader did not answer

	Status      shard.Status
	Version     uint64 // cluster version
	Keys, Bytes int64
	Move        *MoveStatus // its outgoing move, or nil
	Blocked     string      // why its outgoing moves make no progress; normally empty
	Canceled    bool        // only for the home group: a cancellation has left the slots uneven
	DiskFull    bool        // its leader rejects writes for lack of disk space
	Held        bool        // its moves wait for clients that scan the groups
	Stats       MoveStats   // of its leader
	Losses      []string    // data lost in a recent recovery; each completes the sentence "The recovery ..."
}

// DescribeMoved formats Moved as in "0-99 120 to g2, 200-299 to g3".
func (s *GroupStatus) DescribeMoved() string {
	var targets, parts []string
	for _, span := range s.Moved {
		if slices.Contains(targets, span.Group) {
			continue
		}
		ranges := strings.Trim(fmt.Sprint(s.Moved.Of(span.Group).Ranges()), "[]")
		targets, parts = append(targets, span.Group), append(parts, ranges+" to "+span.Group)
	}
	return strings.Join(parts, ", ")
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
