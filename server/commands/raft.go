package commands

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/observe/events"
)

// statusTimeout bounds how long RAFT.STATUS waits for the other nodes.
const statusTimeout = 500 * time.Millisecond

func raftCommands() []command {
	return []command{declRaftAudit, declRaftBackup, declRaftDemote, declRaftDoctor, declRaftGroup(), declRaftHelp, declRaftInspect(), declRaftJoin, declRaftLeave, declRaftPromote(), declRaftRebuild, declRaftRotateSecret, declRaftSnapshot, declRaftStatus, declRaftToken(), declRaftTransfer, declRaftUpgrade, declRaftWaitExport}
}

// raftFlags are the flags of commands that change the cluster.
const raftFlags = spec.Admin | spec.NoScript | spec.Stale | spec.NoMulti

var declRaftHelp = command{
	Command: spec.Command{
		Name: "RAFT.HELP", Group: spec.RaftGroup, Flags: spec.Stale, Since: "7.2.0", Cost: "O(1)",
		Summary: "Describes the RAFT commands.",
	},
	run: cmdRaftHelp, Ordering: early,
}

func cmdRaftHelp(s caller, _ [][]byte, w *resp.Writer) error {
	lines := []string{"RAFT.<command> [<arg> ...], on any node. Commands are:"}
	for _, c := range s.shared.Catalog.All {
		if strings.HasPrefix(c.Name, "RAFT.") {
			lines = append(lines, strings.TrimSpace(c.Name+" "+c.Syntax), "    "+c.Summary)
		}
	}
	w.Array(len(lines))
	for _, line := range lines {
		w.Simple(line)
	}
	return nil
}

var declRaftJoin = command{
	Command: spec.Command{
		Name: "RAFT.JOIN", Syntax: "node-id raft-address [LEARNER | FORCE]", Group: spec.RaftGroup, Flags: raftFlags,
		Since: "7.2.0", Cost: "O(N), where N is the size of the data",
		Summary: "Adds a node: first as a learner, and as a voter once it has caught up. With LEARNER it stays a learner. With FORCE it is promoted even if that leaves no reachable quorum.",
	},
	run: clusterWide(cmdRaftJoin),
}

func cmdRaftJoin(s caller, args [][]byte, w *resp.Writer) error {
	r := api.JoinRequest{ID: string(args[1]), Raft: string(args[2])}
	if len(args) == 4 {
		r.Learner, r.Force = strings.EqualFold(string(args[3]), "LEARNER"), strings.EqualFold(string(args[3]), "FORCE")
	}
	switch {
	case len(args) > 3 && !r.Learner && !r.Force:
		return resp.ErrSyntax
	case r.ID == "":
		return resp.Error("ERR the node id must not be empty")
	}
	if _, port := route.HostPort(r.Raft); port <= 0 || port > 65535 {
		return resp.Error("ERR '" + r.Raft + "' is not a Raft address; use host:port")
	}
	return s.awaitOK(w, func(ctx context.Context) error {
		return s.shared.Events.ChangeMember(ctx, s.claim(r.ID), func() error { return s.srv.membership.Join(ctx, r) })
	})
}

var declRaftLeave = command{
	Command: spec.Command{
		Name: "RAFT.LEAVE", Syntax: "[node-id [FORCE]]", Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0", Cost: "O(1)",
		Summary: "Removes a node from the cluster; by default, this node. Fails if no reachable quorum would remain, unless FORCE is given.",
	},
	run: clusterWide(cmdRaftLeave),
}

func cmdRaftLeave(s caller, args [][]byte, w *resp.Writer) error {
	leave := s.srv.membership.Leave
	if len(args) == 3 && strings.EqualFold(string(args[2]), "FORCE") {
		leave, args = s.srv.membership.ForceLeave, args[:2]
	}
	id, err := optionalID(args)
	if err != nil {
		return err
	}
	return s.awaitOK(w, func(ctx context.Context) error {
		return s.shared.Events.ChangeMember(ctx, s.claim(id), func() error { return leave(ctx, id) })
	})
}

// claim returns a claim that the caller changed the given user or member.
func (s caller) claim(subject string) events.Claim {
	return events.Claim{Subject: subject, User: s.Account().Name, Address: events.Address(s.Context(), s.Addr())}
}

// optionalID returns the node ID argument, or "" if there is none.
func optionalID(args [][]byte) (string, error) {
	switch {
	case len(args) == 1:
		return "", nil
	case len(args) > 2:
		return "", resp.WrongArity(string(args[0]))
	case len(args[1]) == 0:
		return "", resp.Error("ERR the node id must not be empty")
	}
	return string(args[1]), nil
}

var declRaftRotateSecret = command{
	Command: spec.Command{
		Name: "RAFT.ROTATESECRET", Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0", Cost: "O(N), where N is the number of nodes",
		Summary: "Replaces the secret that the nodes of all groups prove to each other, so that the disks of removed nodes give no access. All nodes must be up.",
	},
	run: clusterWide(cmdRaftRotateSecret),
}

func cmdRaftRotateSecret(s caller, _ [][]byte, w *resp.Writer) error {
	if s.shared.Groups == nil {
		return errNoGroups
	}
	return s.awaitOK(w, s.shared.Groups.RotateSecret)
}

var declRaftSnapshot = command{
	Command: spec.Command{
		Name: "RAFT.SNAPSHOT", Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0",
		Cost:    "O(N), where N is the size of the data",
		Summary: "Writes a snapshot of this node's state and compacts its log.",
	},
	run: cmdRaftSnapshot,
}

func cmdRaftSnapshot(s caller, _ [][]byte, w *resp.Writer) error {
	return replyOKOnSuccess(w, s.awaitBulk(s.srv.maintenance.Snapshot))
}

var declRaftTransfer = command{
	Command: spec.Command{
		Name: "RAFT.TRANSFER", Syntax: "[node-id]", Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0", Cost: "O(1)",
		Summary: "Transfers leadership to a node; by default, to the most up-to-date voter.",
	},
	run: clusterWide(cmdRaftTransfer),
}

func cmdRaftTransfer(s caller, args [][]byte, w *resp.Writer) error {
	id, err := optionalID(args)
	if err != nil {
		return err
	}
	return s.awaitOK(w, func(ctx context.Context) error { return s.srv.membership.Transfer(ctx, id) })
}

var declRaftUpgrade = command{
	Command: spec.Command{
		Name: "RAFT.UPGRADE", Syntax: "[DRYRUN]", Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0",
		Cost:    "O(N), where N is the number of nodes",
		Summary: "Finalizes an upgrade in all groups, after which no node can return to the previous binary. DRYRUN only checks the nodes and lists the changes.",
	},
	run: clusterWide(cmdRaftUpgrade),
}

func cmdRaftUpgrade(s caller, args [][]byte, w *resp.Writer) error {
	dryRun := len(args) == 2 && strings.EqualFold(string(args[1]), "DRYRUN")
	switch {
	case len(args) > 1 && !dryRun:
		return resp.ErrSyntax
	case s.shared.Groups == nil:
		return errNoGroups
	}
	var u api.Upgrade
	switch err := s.await(func(ctx context.Context) (err error) { u, err = s.shared.Groups.Upgrade(ctx, dryRun); return err }); {
	case err != nil:
		return err
	case u.Unfinished != "":
		return resp.Error("UNKNOWN finalizing has begun, and continues in the background: " + u.Unfinished)
	case !dryRun:
		s.catchUp() // the client's next command may need the new version
		w.OK()
		return nil
	}
	w.Map(3)
	w.BulkString("cluster-version")
	w.Int(int64(u.From))
	w.BulkString("target-version")
	w.Int(int64(u.To))
	w.BulkString("changes")
	changes := append(feature.Changes(u.From, u.To), s.shared.Users.Table().Changes(u.From, u.To)...)
	w.Array(len(changes))
	for _, change := range changes {
		w.BulkString(change)
	}
	return nil
}

var declRaftStatus = command{
	Command: spec.Command{
		Name: "RAFT.STATUS", Group: spec.RaftGroup, Flags: spec.Admin | spec.NoScript | spec.Stale, Since: "7.2.0",
		Cost: "O(N), where N is the number of nodes", Tips: []string{"nondeterministic_output"},
		Summary: "Returns this node's view of the cluster. Works without a quorum.",
	},
	run: cmdRaftStatus,
}

func cmdRaftStatus(s caller, _ [][]byte, w *resp.Writer) error {
	ctx, cancel := context.WithTimeout(s.Context(), statusTimeout)
	defer cancel()
	status := s.srv.inspector.Status(ctx)
	text := func(name, value string) {
		w.BulkString(name)
		w.BulkString(value)
	}
	number := func(name string, value uint64) {
		w.BulkString(name)
		w.Int(int64(value))
	}
	tiering := s.shared.Machine.TieringInEffect()
	w.Map(16 + 2*boolToInt(tiering))
	text("node-id", status.NodeID)
	text("cluster-id", status.ClusterID)
	number("cluster-version", status.ClusterVersion)
	text("role", string(status.Role))
	number("term", status.Term)
	text("leader-id", status.Leader.ID)
	text("leader", status.Leader.RESP)
	number("commit-index", status.CommitIndex)
	number("applied-index", status.AppliedIndex)
	number("last-log-index", status.LastLogIndex)
	number("snapshot-index", status.SnapshotIndex)
	w.BulkString("nodes")
	w.Array(len(status.Nodes))
	for i := range status.Nodes {
		writeNodeStatus(w, &status.Nodes[i])
	}
	text("last-read-level", s.LastReading().Kind.String())
	w.BulkString("last-read-age-ms")
	w.Int(s.LastReading().Milliseconds())
	number("slow-entry-index", status.Slow.Index)
	number("slow-entry-ms", uint64(status.Slow.Running.Milliseconds()))
	if tiering {
		text("data-tiering", "yes")
		number("hung-cold-io-ms", uint64(status.HungColdIO.Milliseconds()))
	}
	return nil
}

// writeNodeStatus writes one node's status. Fields that an unreachable node could not report are
// null. Only a permanent learner has a recovery point, and only a node with another history has a fork index.
func writeNodeStatus(w *resp.Writer, n *api.MemberStatus) {
	w.Map(12 + boolToInt(n.IsLearner()) + boolToInt(n.ForkIndex > 0))
	for _, pair := range [][2]string{
		{"id", n.ID}, {"role", string(n.Role)}, {"raft", n.Raft}, {"resp", n.RESP}, {"http", n.HTTP},
	} {
		w.BulkString(pair[0])
		w.BulkString(pair[1])
	}
	optional := func(name string, known bool, value int64) {
		w.BulkString(name)
		if known {
			w.Int(value)
		} else {
			w.Null()
		}
	}
	optional("match-index", n.Reachable, int64(n.MatchIndex))
	optional("lag", n.Reachable, int64(n.Lag))
	optional("last-contact-ms", n.Reachable, n.LastContactMS)
	optional("known-version", n.Reachable && n.Knows > 0, int64(n.Knows))
	w.BulkString("voter")
	w.BulkString(yesNo(n.Voter))
	w.BulkString("alive")
	w.BulkString(yesNo(n.Alive))
	w.BulkString("problem")
	if n.Problem == "" {
		w.Null()
	} else {
		w.BulkString(n.Problem)
	}
	if n.ForkIndex > 0 {
		optional("fork-index", true, int64(n.ForkIndex))
	}
	if n.IsLearner() {
		w.BulkString("recovery-point-seconds")
		if n.RecoveryPoint.Known {
			w.BulkString(strconv.FormatFloat(n.RecoveryPoint.Seconds(), 'f', 3, 64))
		} else {
			w.Null()
		}
	}
}
