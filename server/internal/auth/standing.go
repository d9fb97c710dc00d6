package auth

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/users"
)

// harmlessCommands neither reveal data nor have an effect beyond their connection, so a node runs them whatever its
// standing. Clients need them to connect and to find the leader, and operators to see what is wrong. The commands
// inside EXEC, RAFT.NODE and RAFT.READ are checked on their own.
var harmlessCommands = []string{
	"acl|whoami", "asking", "auth", "client|capa", "client|getname", "client|id", "client|info", "client|no-touch", "client|reply",
	"client|setinfo", "client|setname", "cluster|info", "cluster|keyslot", "cluster|links", "cluster|myid", "cluster|myshardid",
	"cluster|nodes", "cluster|replicas", "cluster|shards", "cluster|slaves", "cluster|slots", "command", "config|get", "discard",
	"echo", "exec", "hello", "info", "multi", "ping", "punsubscribe", "quit", "raft.doctor", "raft.group|list", "raft.help",
	"raft.inspect|history", "raft.level", "raft.node", "raft.promote|state", "raft.read", "raft.status", "readonly", "readwrite", "replconf", "reset",
	"role", "select", "sentinel|ckquorum", "sentinel|get-master-addr-by-name", "sentinel|master", "sentinel|masters",
	"sentinel|myid", "sentinel|replicas", "sentinel|sentinels", "sentinel|slaves", "sunsubscribe", "time", "unsubscribe", "unwatch",
}

// setupCommands prepare a group for being added. They run where no other group's users outrank the node's own.
var setupCommands = []string{
	"raft.audit", "raft.group|add", "raft.join", "raft.leave", "raft.rebuild", "raft.snapshot", "raft.token|create",
	"raft.token|list", "raft.token|off", "raft.transfer", "raft.upgrade", "shutdown", "raft.demote", "raft.promote|commit",
	"raft.promote|groups", "raft.promote|prepare",
}

// promotionCommands also run in a recovered group. A learner that restarts without a leader knows only its snapshot,
// which may be from before its group was added again. Their handlers refuse them on a node that cannot be promoted.
var promotionCommands = []string{"raft.promote|commit", "raft.promote|prepare"}

// retiredCommands run on a node whose cluster was replaced by a promotion.
var retiredCommands = []string{"raft.promote|commit", "raft.promote|prepare", "raft.promote|rejoin", "shutdown"}

// IsHarmless reports whether a command may run on a node that does not know its cluster's users.
func IsHarmless(decl *spec.Command) bool {
	return decl.Prefix == nil && (decl.Container == "COMMAND" || slices.Contains(harmlessCommands, decl.FullName()))
}

// CheckStanding returns an error if the node's standing in t forbids a command to every user.
func CheckStanding(t *users.Table, decl *spec.Command, args [][]byte) error {
	if t.Standing() == users.Serving || IsHarmless(decl) {
		return nil
	}
	var allowed bool
	switch t.Standing() {
	case users.Waiting, users.RecoveredHome:
		allowed = slices.Contains(setupCommands, decl.FullName())
	case users.Recovered:
		allowed = slices.Contains(promotionCommands, decl.FullName())
	case users.Unknown: // a learner cannot commit its edits once the voters are lost
		allowed = t.IsEditing() && (slices.Contains(promotionCommands, decl.FullName()) || decl.FullName() == "raft.promote|groups")
	case users.Forked:
		allowed = decl.Name == "SHUTDOWN"
	case users.Retired: // it has no slots, so it redirects every key
		_, keyed := spec.FirstKey(decl, args)
		allowed = keyed || decl.Name == "CLUSTERSCAN" || decl.Name == "SHUTDOWN"
	case users.Removed: // it can neither read nor propose, so it redirects
		allowed = decl.Kind != spec.Session || decl.Name == "WATCH" || decl.Name == "SHUTDOWN"
		if t.IsRetired() { // it knows only the addresses of the replaced cluster
			allowed = slices.Contains(retiredCommands, decl.FullName())
		}
	}
	if allowed {
		return nil
	}
	return StandingError(t)
}

// LoginError returns the error for a password that t does not accept. An unknown user gets the same error as a wrong
// password, so the reply does not reveal which users exist.
func LoginError(t *users.Table) error {
	if t.Standing() == users.Unknown { // the password may be right, so let the client retry
		return StandingError(t)
	}
	return resp.ErrWrongPass
}

// DivergenceError returns nil unless the node has diverged. A diverged node returns the error to clients that want to
// wait for messages or data.
func DivergenceError(t *users.Table) error {
	switch {
	case t.Standing() == users.Forked:
		return api.ErrForked
	case t.IsDiverged():
		return api.ErrDiverged
	}
	return nil
}

// StandingError returns the reason why the node serves no data, or nil if it does.
func StandingError(t *users.Table) error {
	var reason string
	switch t.Standing() {
	case users.Serving:
		return nil
	case users.Removed:
		if t.IsRetired() {
			return api.ErrRetired
		}
		return api.ErrRemoved
	case users.Forked:
		return api.ErrForked
	case users.Unknown:
		if t.IsEditing() {
			return &api.SlotDownError{Reason: "This node's configuration was edited; it is waiting for the cluster to commit the change"}
		}
		return &api.SlotDownError{Reason: "This node lacks its cluster's users; it is waiting to join or to catch up"}
	case users.Waiting:
		reason = "has not been added to the cluster yet; it is waiting for RAFT.GROUP ADD"
	case users.Recovered, users.RecoveredHome:
		reason = "was recovered, and cannot run this command until RAFT.GROUP ADD in the home group has added it again"
	case users.Retired:
		reason = "was removed from the cluster; connect to another group"
	}
	return &api.SlotDownError{Reason: "Group " + cmp.Or(t.Group(), shard.Home) + " " + reason}
}
