package commands

import (
	"errors"
	"slices"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/session"
)

func scopeCommands() []command { return []command{declRaftNode} }

// scoped declares a command that covers all nodes in standalone mode. It may wait for them, so it
// cannot run ahead of the batch.
func scoped(c command) command {
	c.Early = false
	return c
}

// view returns the nodes that the current command covers.
func (s caller) view() clusterwide.View { return s.srv.Nodes.View(s.Context(), s.SeesCluster()) }

// change runs an operation that changes something on the nodes that the command covers. If those
// include other nodes, it first rechecks the client's permissions, as clusterWide does. That also
// keeps a partitioned node from reporting success because all other members appear to be down.
func (s caller) change(args [][]byte, do func(v clusterwide.View) error) error {
	if s.SeesCluster() {
		if err := s.AuthorizeLatest(args); err != nil {
			return err
		}
	}
	err := do(s.view())
	if unconfirmed, ok := errors.AsType[*clusterwide.UnconfirmedError](err); ok {
		return resp.Error("ERR " + unconfirmed.Error())
	}
	return err
}

// reset clears a record on the nodes that the command covers, and replies OK.
func (s caller) reset(r clusterwide.Record, args [][]byte, w *resp.Writer) error {
	return replyOKOnSuccess(w, s.change(args, func(v clusterwide.View) error { return v.Reset(r) }))
}

func cmdConfigResetstat(s caller, args [][]byte, w *resp.Writer) error {
	return s.reset(clusterwide.Statistics, args, w)
}

var declRaftNode = command{
	Command: spec.Command{
		Name: "RAFT.NODE", Syntax: "command [arg [arg ...]]", Group: spec.Connection,
		Flags: spec.NoScript | spec.NoMulti | spec.SkipMonitor | spec.SkipSlowlog | spec.Loading | spec.Stale, Since: "7.2.0", Cost: "That of the command",
		Summary: "Runs a command such as CLIENT LIST or INFO for this node only, even in standalone mode.",
	},
	Ordering: session.Ordering{Deferred: true},
	run:      cmdRaftNode,
}

// scopedCommands lists the commands that cover all nodes in standalone mode and that RAFT.NODE
// can restrict.
var scopedCommands = []string{
	"acl|log", "client|kill", "client|list", "client|pause", "client|unblock", "client|unpause", "info", "monitor",
	"config|get", "config|resetstat", "config|set",
	"hotkeys|get",
	"pubsub|channels", "pubsub|numpat", "pubsub|numsub", "pubsub|shardchannels", "pubsub|shardnumsub",
	"slowlog|get", "slowlog|len", "slowlog|reset",
}

func cmdRaftNode(s caller, args [][]byte, _ *resp.Writer) error {
	line := args[1:]
	if renames := s.shared.Catalog.Renames; renames != nil && !s.Trusted() {
		var err error
		if line, err = renames.Resolve(line); err != nil {
			return err
		}
	}
	if decl := s.shared.Catalog.Find(line); decl != nil && !slices.Contains(scopedCommands, decl.FullName()) {
		return resp.Error("ERR RAFT.NODE cannot run '" + decl.FullName() + "'")
	}
	s.RunOnNode(args[1:])
	return nil
}
