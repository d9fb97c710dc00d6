package commands

import (
	"context"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
)

const errNoGroups resp.Error = "ERR this server is not part of a cluster"

func declRaftGroup() command {
	sub := func(name, syntax, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0",
				Cost: "O(N), where N is the number of groups", Tips: []string{"nondeterministic_output"}, Summary: summary,
			},
			run: run,
		}
	}
	return command{
		Command: spec.Command{
			Name: "RAFT.GROUP", Group: spec.RaftGroup, Since: "7.2.0", Cost: "Depends on subcommand.",
			Summary: "A container for commands about the groups of a sharded cluster.",
		},
		sub: []command{
			sub("ADD", "name raft-address [FORCE]", "Adds a group and rebalances the slots. FORCE accepts risks and a long pause, and lets an empty group replace a lost one.", clusterWide(cmdGroupAdd)),
			sub("CANCEL", "", "Cancels the moves and removals that have not finished. LIST names the finished moves, which stay.", clusterWide(cmdGroupCancel)),
			helpCommand("RAFT.GROUP", spec.RaftGroup, spec.Stale, "7.2.0"),
			sub("LIST", "", "Lists the groups with their nodes, slots and moves.", cmdGroupList),
			sub("MOVE", "first last name [FORCE]", "Moves slots to a group and pins them there; the name * unpins them. FORCE accepts risks and a long pause.", clusterWide(cmdGroupMove)),
			sub("REMOVE", "name [FORCE]", "Moves a group's slots away, then removes the group. FORCE accepts risks and a long pause.", clusterWide(cmdGroupRemove)),
		},
	}
}

func cmdGroupAdd(s caller, args [][]byte, w *resp.Writer) error {
	c := api.GroupChange{Op: api.AddGroup, Name: string(args[2]), Raft: string(args[3])}
	if _, port := route.HostPort(c.Raft); port <= 0 || port > 65535 {
		return resp.Error("ERR '" + c.Raft + "' is not a Raft address; use host:port")
	}
	return s.changeGroups(c, args[4:], w)
}

func cmdGroupCancel(s caller, _ [][]byte, w *resp.Writer) error {
	return s.changeGroups(api.GroupChange{Op: api.CancelChanges}, nil, w)
}

func cmdGroupRemove(s caller, args [][]byte, w *resp.Writer) error {
	return s.changeGroups(api.GroupChange{Op: api.RemoveGroup, Name: string(args[2])}, args[3:], w)
}

func cmdGroupMove(s caller, args [][]byte, w *resp.Writer) error {
	first, ok1 := decimal.ParseInt(args[2])
	last, ok2 := decimal.ParseInt(args[3])
	if !ok1 || !ok2 || first < 0 || first > last || last >= resp.Slots {
		return errSlotRange
	}
	c := api.GroupChange{Op: api.PinSlots, Name: string(args[4]), Slots: shard.Range{First: int(first), Last: int(last)}}
	if c.Name == "*" {
		c.Op, c.Name = api.UnpinSlots, ""
	}
	return s.changeGroups(c, args[5:], w)
}

func (s caller) changeGroups(c api.GroupChange, options [][]byte, w *resp.Writer) error {
	c.Force = len(options) == 1 && strings.EqualFold(string(options[0]), "FORCE")
	switch err := shard.CheckName(c.Name); {
	case len(options) > 0 && !c.Force:
		return resp.ErrSyntax
	case err != nil && c.Op != api.UnpinSlots && c.Op != api.CancelChanges && c.Op != api.AddPromoted:
		return resp.Error("ERR " + err.Error())
	case s.shared.Groups == nil:
		return errNoGroups
	}
	return s.awaitOK(w, func(ctx context.Context) error { return s.shared.Groups.Change(ctx, c) })
}

func cmdGroupList(s caller, _ [][]byte, w *resp.Writer) error {
	if s.shared.Groups == nil {
		return errNoGroups
	}
	var list []api.GroupStatus
	s.Block(func(ctx context.Context) { list = s.shared.Groups.List(ctx) })
	w.Array(len(list))
	for i := range list {
		writeGroup(w, &list[i])
	}
	return nil
}

func writeGroup(w *resp.Writer, g *api.GroupStatus) {
	text := func(name, value string) { w.BulkString(name); w.BulkString(value) }
	number := func(name string, n int64) { w.BulkString(name); w.Int(n) }
	status, problem := string(g.Status), g.Blocked
	if g.Unreachable != "" {
		status, problem = "unreachable", g.Unreachable
	} else if problem != "" && (g.Move == nil || g.Move.Phase != shard.Given) {
		problem += "; RAFT.GROUP CANCEL cancels the change"
	}
	var ranges []string
	slots := 0
	for _, r := range g.Slots {
		ranges, slots = append(ranges, r.String()), slots+r.Len()
	}
	w.Map(20)
	text("name", g.Name)
	text("id", g.ID)
	text("status", status)
	text("draining", yesNo(g.Draining))
	text("problem", problem)
	text("leader", g.Leader)
	text("ranges", strings.Join(ranges, " "))
	number("slots", int64(slots))
	number("planned_slots", int64(g.Planned))
	number("leaving_slots", int64(g.Leaving))
	number("keys", g.Keys)
	number("bytes", g.Bytes)
	number("cluster_version", int64(g.Version))
	number("moves", g.Stats.Completed)
	number("moved_bytes", g.Stats.Bytes)
	number("max_pause_us", g.Stats.MaxPauseMicros)
	w.BulkString("move")
	if m := g.Move; m == nil {
		w.Null()
	} else {
		w.Map(5)
		text("range", m.Slots.String())
		text("target", m.Target)
		text("phase", string(m.Phase))
		number("sent_bytes", m.Sent)
		number("bytes", m.Bytes)
	}
	w.BulkString("nodes")
	w.Array(len(g.Nodes))
	for _, n := range g.Nodes {
		w.Map(5)
		text("id", n.ID)
		text("resp", n.RESP)
		text("http", n.HTTP)
		text("raft", n.Raft)
		text("down", yesNo(n.Down))
	}
	text("moved", g.DescribeMoved())
	text("held", yesNo(g.Held))
}
