// Package promote implements raftkv promote and raftkv failback. The nodes check and execute each step; this
// package orders the steps, and works out from the nodes' states where an interrupted run has stopped.
// cluster/internal/promotion/DESIGN.md describes the protocol.
package promote

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
)

// Flags is the command line of raftkv promote.
type Flags struct {
	Learners []string `arg:"" name:"learner" help:"The client address of each learner: HOST:PORT, or a redis:// or rediss:// URL. The password can be set in REDISCLI_AUTH."`
	config.ClientTLS
	ConfigFile    string        `group:"addresses" name:"config" placeholder:"FILE" type:"plain" help:"A node's YAML file or redis.conf, which supplies the password and certificates that are not given otherwise."`
	Isolated      bool          `group:"other" help:"Confirm that no client can write to the old voters. Without it, only the plan is printed."`
	Without       []string      `group:"other" placeholder:"[GROUP/]ID" help:"Confirm that this learner is gone. It retires if it returns."`
	Accept        []string      `group:"other" placeholder:"RISK" enum:"minority" help:"Proceed despite a risk: minority if --without leaves no majority of a group's learners, so that someone else could promote the others."`
	WithoutGroup  []string      `group:"other" placeholder:"NAME" help:"Proceed although this group is down and has no learners. The promoted groups serve once you have replaced it."`
	NoOtherGroups bool          `group:"other" help:"Confirm that the cluster has one group, although cross-slot is refuse."`
	DryRun        bool          `group:"other" help:"Check everything and print the plan, but change nothing."`
	JSON          bool          `group:"other" name:"json" help:"Print the plan or the result as JSON."`
	Wait          time.Duration `group:"other" default:"10m" help:"How long to wait for all learners to become voters."`
	Help          bool          `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*Flags) Describe() (name, description string) {
	return "promote", "Replaces a lost region: makes the running learners of one or several groups the voters of a new cluster. " +
		"Writes that no learner has received are lost. The command refuses while the old quorum answers, and the old voters retire " +
		"once the new cluster reaches them. If it is interrupted, run it again. See raftkv help regions.\n\n" +
		"Exit status: 0 if all learners vote and all groups serve (with --dry-run: if the promotion is possible), 1 if it was refused, " +
		"not confirmed or is unfinished, 2 for a usage error, 7 if a learner does not answer."
}

// Check implements config.Declaration.
func (f *Flags) Check() error { return checkWait(f.Wait) }

func checkWait(wait time.Duration) error {
	if wait <= 0 {
		return config.Usagef("--wait must be positive, not %s", wait)
	}
	return nil
}

// Run prints the plan for the learners at addrs and, if it is confirmed, carries it out.
func (f *Flags) Run(ctx context.Context, addrs []client.Address, out *terminal.Output) error {
	ctx, cancel := admin.WithWait(ctx, f.Wait)
	defer cancel()
	r := &run{log: terminal.Log{Out: out}, quiet: f.JSON}
	defer r.close()
	groups, err := f.inspectAndPlan(ctx, r, addrs)
	if err == nil {
		err = f.checkSteps(ctx, r, groups)
	}
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	for _, g := range groups {
		r.printPlan(g)
	}
	switch {
	case f.DryRun:
		r.printf("Nothing was changed.")
	case !f.Isolated:
		err = errors.New("not confirmed; nothing was changed: make sure that no client can write to the old voters, then add --isolated")
	default:
		if err := f.promote(ctx, r, groups); err != nil {
			return fmt.Errorf("%w; run this command again to finish", err)
		}
	}
	if f.JSON {
		err = errors.Join(err, out.PrintValue(newResult(groups, f.Isolated && !f.DryRun)))
	}
	return errors.Join(err, r.log.Err)
}

// inspectAndPlan returns the planned groups. It waits for the learners that are about to become standbys.
func (f *Flags) inspectAndPlan(ctx context.Context, r *run, addrs []client.Address) (groups []*group, err error) {
	began := time.Now()
	err = r.repeat(ctx, func() error {
		r.close()
		if groups, err = r.inspect(ctx, addrs, "PROBE"); err != nil {
			return err
		}
		err = f.plan(groups)
		if empty, ok := errors.AsType[emptyError](err); ok && empty.node.Provisional && time.Since(began) < fallBackTimeout {
			r.expectsRestart = true // the node checks all its old data with its ports closed
			return waitingFor(empty.node.name() + " to receive data, or to become a standby")
		}
		return err
	})
	return groups, err
}

func (f *Flags) promote(ctx context.Context, r *run, groups []*group) error {
	attempt := rand.Text()
	for _, step := range []func(*group) error{
		func(g *group) error { return g.prepare(ctx, attempt, f.without(g)) },
		func(g *group) error { return g.commit(ctx, f.request(g, attempt, len(groups) > 1)) },
		func(g *group) error { return r.awaitLeader(ctx, g) },
	} {
		if err := each(groups, step); err != nil {
			return err
		}
	}
	if err := r.addGroups(ctx, groups, f.WithoutGroup); err != nil {
		return err
	}
	r.printf("The new cluster accepts writes.")
	if err := each(groups, func(g *group) error { return r.awaitVoters(ctx, g) }); err != nil {
		return err
	}
	for _, g := range groups {
		r.printResult(g)
	}
	return nil
}

func (f *Flags) request(g *group, attempt string, hasGroups bool) api.PromoteRequest {
	r := api.PromoteRequest{
		Attempt: attempt, Cluster: g.first.Cluster, Without: f.without(g), Minority: f.acceptsMinority(), HasGroups: hasGroups, NoGroups: f.NoOtherGroups,
	}
	for _, n := range g.nodes {
		if n != g.first {
			r.Learners = append(r.Learners, n.Self)
		}
	}
	return r
}

// prepare cancels all other attempts. The chosen learner comes first: of two runs that choose different learners,
// at least one then cancels the other, or finds it committed.
func (g *group) prepare(ctx context.Context, attempt string, without []string) error {
	if g.isPromoted {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(g.nodes), func(n *node) bool { return n == g.first })
	args := append([]string{"RAFT.PROMOTE", "PREPARE", attempt, g.first.Self.ID}, without...)
	for _, n := range slices.Insert(others, 0, g.first) {
		if err := n.change(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

func (g *group) commit(ctx context.Context, r api.PromoteRequest) error {
	if g.isPromoted {
		return nil
	}
	text, err := json.Marshal(r)
	if err == nil {
		err = g.first.change(ctx, "RAFT.PROMOTE", "COMMIT", string(text))
	}
	if errors.Is(err, admin.ErrNoAnswer) { // the restart can overtake the reply
		return nil
	}
	return err
}

// awaitLeader waits until the chosen learner is back, and its new cluster has committed an entry.
func (r *run) awaitLeader(ctx context.Context, g *group) error {
	n := g.first
	return r.repeat(ctx, func() error {
		err := n.refresh(ctx)
		switch {
		case err != nil:
			return retryable(err, n.name()+" to restart in the new cluster")
		case n.Cluster == g.old && n.Failure != "" && n.Candidate == "":
			return fmt.Errorf("%s is still a learner: %s", n.name(), n.Failure)
		case n.Cluster == g.old && n.Candidate == "":
			return fmt.Errorf("%s has restarted before it was promoted", n.name())
		case n.Cluster == g.old, n.Promotion == nil:
			return waitingFor(n.name() + " to restart in the new cluster")
		case n.Leader == "" && n.Followed:
			return waitingFor(fmt.Sprintf("%s to have a leader; if %s is lost, name it in --without", n.name(), n.Promotion.Node))
		case n.Leader == "" || !n.Replayed:
			return waitingFor(n.name() + " to have a leader")
		}
		return nil
	})
}

func (r *run) awaitVoters(ctx context.Context, g *group) error {
	return r.repeat(ctx, func() error {
		if err := g.first.refresh(ctx); err != nil {
			return retryable(err, g.first.name()+" to answer")
		}
		var missing []string
		for _, n := range g.nodes {
			switch m := g.first.member(n.Self.ID); {
			case m == nil:
				return errLeftBehind(n)
			case !m.Voter:
				missing = append(missing, n.name())
			}
		}
		if len(missing) > 0 {
			return waitingFor(strings.Join(missing, ", ") + " to receive the data and vote")
		}
		return nil
	})
}
