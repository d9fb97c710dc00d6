// Package group implements raftkv group. It sends one RAFT.GROUP command and then only watches: the groups'
// leaders plan and execute the moves.
package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/status"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// anyGroup, as the target of a move, unpins the slots.
const anyGroup = "*"

// Flags is the command line of raftkv group.
type Flags struct {
	Action string   `arg:"" optional:"" default:"list" enum:"list,add,remove,move,cancel" help:"list (the default), add, remove, move or cancel."`
	Args   []string `arg:"" optional:"" name:"argument" help:"A group's name, a Raft address or slots, as shown above."`
	config.Remote
	Force bool          `group:"other" help:"Accept the risks that the checks name, and a long pause for slots that change faster than they are copied. With add, also replace a lost group with an empty one, which gets only the copies that other groups have kept of recent moves."`
	Wait  time.Duration `group:"other" default:"24h" help:"How long to wait for the slots to move."`
	JSON  bool          `group:"other" name:"json" help:"With list: print JSON, with all slot ranges."`
	Help  bool          `group:"other" short:"h" help:"Print this help."`

	// Check parses Args into these fields.
	name  string
	slots shard.Range
}

// Describe implements config.Declaration.
func (*Flags) Describe() (name, description string) {
	return "group", "Lists or changes the groups of a sharded cluster, through any node.\n\n" +
		"    list                  show each group's leader, slots, size and move\n" +
		"    add NAME RAFT-ADDR    add a group whose nodes were started with --group NAME\n" +
		"    remove NAME           move a group's slots away, then remove it\n" +
		"    move FIRST LAST NAME  move slots to a group, and pin them there\n" +
		"    move FIRST LAST '*'   unpin slots\n" +
		"    cancel                cancel unfinished moves and removals\n\n" +
		"Each change is first checked against memory, disks, archives and versions. It then rebalances the slots and shows the progress. Slots keep moving if you interrupt it; " +
		"CONFIG SET move-rate 0 pauses them. See raftkv help sharding.\n\n" +
		"Exit status: 0 if the change is complete, 1 if it was refused or is unfinished, 2 for a usage error, 7 if the node does not answer."
}

// Check implements config.Declaration.
func (f *Flags) Check() error {
	want := map[string]string{"add": "NAME RAFT-ADDR", "remove": "NAME", "move": "FIRST LAST NAME"}[f.Action]
	switch {
	case f.Action == "move" && len(f.Args) > 3:
		return config.Usagef("move takes %s; to unpin slots, write '*' with the quotes", want)
	case len(f.Args) != len(strings.Fields(want)):
		return config.Usagef("%s takes %s (see raftkv group --help)", f.Action, cmp.Or(want, "no arguments"))
	case f.Force && (f.Action == "list" || f.Action == "cancel"):
		return config.Usagef("--force applies only to add, remove and move")
	case f.JSON && f.Action != "list":
		return config.Usagef("--json applies only to list")
	case f.Wait <= 0:
		return config.Usagef("--wait must be positive, not %s", f.Wait)
	case len(f.Args) == 0:
		return nil
	}
	if err := f.parseArgs(); err != nil {
		return config.Usagef("%v", err)
	}
	return nil
}

func (f *Flags) parseArgs() error {
	switch f.name = f.Args[0]; f.Action {
	case "add":
		return cmp.Or(shard.CheckName(f.name), config.CheckDialable(f.Args[1]))
	case "move":
		first, firstErr := strconv.Atoi(f.Args[0])
		last, lastErr := strconv.Atoi(f.Args[1])
		f.name, f.slots = f.Args[2], shard.Range{First: first, Last: last}
		if firstErr != nil || lastErr != nil || !f.slots.Valid() {
			return fmt.Errorf("%q to %q is not a range of slots within %s", f.Args[0], f.Args[1], shard.All())
		}
		if f.name == anyGroup {
			return nil
		}
	}
	return shard.CheckName(f.name)
}

// Run executes the action. After a change, it lists the groups.
func (f *Flags) Run(ctx context.Context, s *admin.Session, out *terminal.Output) error {
	r, err := s.Report(ctx)
	switch {
	case err != nil:
		return err
	case f.JSON:
		return out.PrintValue(append([]diagnosis.Group{}, r.Groups...))
	case f.Action == "list":
		return out.Print(list(r, out.Width())...)
	}
	ctx, cancel := admin.WithWait(ctx, f.Wait)
	defer cancel()
	request := append([]string{"RAFT.GROUP", f.Action}, f.Args...)
	if f.Force {
		request = append(request, "FORCE")
	}
	c := &change{session: s, log: terminal.Log{Out: out}, cancels: f.Action == "cancel"}
	if err := c.send(ctx, request); err != nil {
		return err
	}
	if f.Action != "cancel" {
		c.log.Printf("The change is committed. Slots move in the background, even if you interrupt this command.")
	}
	if r, err = c.watch(ctx, f.complete); r != nil && (err != nil || f.Action == "cancel") {
		err = errors.Join(err, out.Print(status.FinishedMoves(r.Groups, out.Width())...))
	}
	if err != nil {
		return err
	}
	if f.Action == "cancel" {
		c.log.Printf("Canceled. Finished moves are not undone, and each group keeps the slots below.")
	} else if f.Action == "remove" && f.name == shard.Home {
		c.log.Printf("The home group has no slots now. Keep it running: it holds the users, settings and list of groups.")
	} else if f.Action == "remove" {
		c.log.Printf("Removed group %s. Give cluster clients 10 s to notice, and then stop its nodes.", f.name)
	}
	return errors.Join(c.log.Err, out.Print(nil), out.Print(list(r, out.Width())...))
}

// complete reports whether r shows the result of the change. Balance alone is not enough, because the
// reporter may not know of the change yet.
func (f *Flags) complete(r *admin.Report) bool {
	switch g := r.FindGroup(f.name); {
	case !isSettled(r):
		return false
	case f.Action == "remove":
		return g == nil || g.Name == shard.Home && g.Slots == 0
	case f.name == anyGroup, f.Action == "cancel":
		return true
	case g == nil || g.Status != shard.Active || g.Draining:
		return false
	default:
		return f.Action == "add" || slices.ContainsFunc(g.Ranges, func(r [2]int) bool { return r[0] <= f.slots.First && f.slots.Last <= r[1] })
	}
}

// isSettled reports whether no slots are left to move.
func isSettled(r *admin.Report) bool { return r.Balanced() && r.Leader != "" && !isLoading(r) }

// isIdle reports whether all groups answer, and none has work left.
func isIdle(r *admin.Report) bool {
	return isSettled(r) && !slices.ContainsFunc(r.Groups, func(g diagnosis.Group) bool {
		return g.Status != shard.Active || g.Draining && g.Name != shard.Home
	})
}

// isCanceled reports whether the change was canceled. It uses the home group's status, because the
// reporting node may not have the latest plan.
func isCanceled(r *admin.Report) bool {
	home := r.FindGroup(shard.Home)
	return home != nil && home.Canceled && isSettled(r)
}

// isLoading reports whether the reporter may not have loaded the list of groups yet.
func isLoading(r *admin.Report) bool {
	m := r.Member(r.Reporter)
	return m == nil || m.Node != nil && m.Node.Loading
}

func list(r *admin.Report, columns int) []terminal.Line {
	switch {
	case len(r.Groups) > 0:
		return append(status.Groups(r.Groups, columns), status.Findings(obstacles(r), columns)...)
	case isLoading(r):
		return status.Findings(r.Findings, columns)
	}
	return []terminal.Line{terminal.Plain.Text("The cluster has one group, which owns all slots.")}
}

// obstacles returns the findings that can keep slots from moving.
func obstacles(r *admin.Report) []diagnosis.Finding {
	codes := []diagnosis.Code{diagnosis.MovesBlocked, diagnosis.GroupInactive, diagnosis.GroupUnreachable}
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f diagnosis.Finding) bool {
		return f.Severity != diagnosis.Critical && !slices.Contains(codes, f.Code)
	})
}
