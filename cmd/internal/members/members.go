// Package members implements raftkv members. The leader executes and guards each single change; this
// package orders the changes, retries them across elections, and tells the user what it waits for.
package members

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/status"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// Flags is the command line of raftkv members.
type Flags struct {
	Action string   `arg:"" optional:"" default:"list" enum:"list,add,remove,replace,demote,transfer" help:"list (the default), add, remove, replace, demote or transfer."`
	Args   []string `arg:"" optional:"" name:"argument" help:"Node IDs and a Raft address, as shown above."`
	config.Remote
	Learner bool          `group:"other" help:"With add: the node replicates, but never votes."`
	Force   bool          `group:"other" help:"With remove: proceed even if no quorum remains. The cluster is then unavailable until voters return."`
	Wait    time.Duration `group:"other" default:"10m" help:"How long to wait for a change to finish."`
	JSON    bool          `group:"other" name:"json" help:"With list: print JSON."`
	Help    bool          `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*Flags) Describe() (name, description string) {
	return "members", "Lists or changes the members of a running cluster, through any node.\n\n" +
		"    list                         show each member's role and addresses\n" +
		"    add ID RAFT-ADDR             add a node that has an empty data directory\n" +
		"    remove ID                    remove a node\n" +
		"    replace ID                   readmit a node that has lost its disk\n" +
		"    replace ID NEW-ID RAFT-ADDR  replace a node with another\n" +
		"    demote ID                    make a voter a learner\n" +
		"    transfer [ID]                transfer leadership\n\n" +
		"A running node is removed only after its replacement votes. A dead node is removed first, so that the quorum does not grow. " +
		"A change that would leave no quorum is refused. See raftkv help operating.\n\n" +
		"Exit status: 0 if the change is complete, 1 if it was refused or is unfinished, 2 for a usage error, 7 if the node does not answer."
}

// Check implements config.Declaration.
func (f *Flags) Check() error {
	n := len(f.Args)
	syntax := map[string]struct {
		valid bool
		want  string
	}{
		"list":     {n == 0, "no arguments"},
		"add":      {n == 2, "ID RAFT-ADDR"},
		"remove":   {n == 1, "one ID"},
		"replace":  {n == 1 || n == 3, "ID, or ID NEW-ID RAFT-ADDR"},
		"demote":   {n == 1, "one ID"},
		"transfer": {n <= 1, "at most one ID"},
	}[f.Action]
	switch {
	case !syntax.valid:
		return config.Usagef("%s takes %s (see raftkv members --help)", f.Action, syntax.want)
	case f.Learner && f.Action != "add":
		return config.Usagef("--learner applies only to add")
	case f.Force && f.Action != "remove":
		return config.Usagef("--force applies only to remove")
	case f.JSON && f.Action != "list":
		return config.Usagef("--json applies only to list")
	case f.Wait <= 0:
		return config.Usagef("--wait must be positive, not %s", f.Wait)
	}
	ids := f.Args
	if n > 1 {
		ids = f.Args[:n-1]
		host, port, _ := net.SplitHostPort(f.Args[n-1]) // both are empty after an error
		if number, err := strconv.ParseUint(port, 10, 16); host == "" || err != nil || number == 0 {
			return config.Usagef("%q is not a Raft address: write HOST:PORT, as in the node's --raft-addr", f.Args[n-1])
		}
	}
	for _, id := range ids {
		if err := config.CheckNodeID(id); err != nil {
			return config.Usagef("%v", err)
		}
	}
	return nil
}

// Run executes the action. After a change, it lists the members.
func (f *Flags) Run(ctx context.Context, s *admin.Session, out *terminal.Output) error {
	r, err := s.Report(ctx)
	switch {
	case err != nil:
		return err
	case f.JSON:
		return out.PrintValue(r.Members)
	case f.Action == "list":
		return out.Print(table(r, out.Width())...)
	}
	ctx, cancel := admin.WithWait(ctx, f.Wait)
	defer cancel()
	c := &change{session: s, log: terminal.Log{Out: out}, report: r}
	if err := f.apply(ctx, c); err != nil {
		return err
	}
	return errors.Join(c.log.Err, out.Print(nil, status.Headline(c.report, nil), nil), out.Print(table(c.report, out.Width())...))
}

func (f *Flags) apply(ctx context.Context, c *change) error {
	if err := c.checkQuorum(); err != nil {
		return err
	}
	id := ""
	if len(f.Args) > 0 {
		id = f.Args[0]
	}
	switch {
	case f.Action == "add":
		return c.add(ctx, newNode{id, f.Args[1], f.Learner})
	case id != "" && c.report.Member(id) == nil && len(c.report.Groups) > 0:
		return fmt.Errorf("no member of this group has the ID %s; its members are %s. For another group, give one of its nodes with --node", id, c.memberIDs())
	case id != "" && c.report.Member(id) == nil:
		return fmt.Errorf("no member has the ID %s; the members are %s", id, c.memberIDs())
	case f.Action == "remove":
		return c.remove(ctx, id, f.Force)
	case f.Action == "demote":
		return c.demote(ctx, id)
	case f.Action == "transfer":
		return c.transfer(ctx, id)
	}
	old := c.report.Member(id)
	next := newNode{old.ID, old.Raft, !old.Voter && !old.Suspended}
	if len(f.Args) == 3 {
		next.id, next.raft = f.Args[1], f.Args[2]
	}
	return c.replace(ctx, id, next)
}

func table(r *admin.Report, columns int) []terminal.Line {
	t := terminal.Table{Columns: []terminal.Column{
		{Title: "NODE"}, {Title: "ROLE"}, {Title: "VOTES"}, {Title: "RAFT"}, {Title: "REDIS", Optional: 1}, {Title: "HTTP", Optional: 2},
	}}
	text := terminal.Plain.Text
	address := func(addr string) terminal.Line {
		if diagnosis.IsClosedPort(addr) {
			return text("none")
		}
		return text(addr)
	}
	for _, m := range r.Members {
		votes := "no"
		if m.Voter {
			votes = "yes"
		}
		t.Add(terminal.Bold.Text(m.ID), status.Role(&m), text(votes), address(m.Raft), address(m.RESP), address(m.HTTP))
	}
	return t.Lines(columns)
}
