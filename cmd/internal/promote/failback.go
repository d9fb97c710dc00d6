package promote

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
)

// maxLag is the number of log entries by which a learner may trail the leader when the votes begin to move.
const maxLag = 10_000

// FailbackFlags is the command line of raftkv failback.
type FailbackFlags struct {
	Nodes []string `arg:"" name:"node" help:"The client address of each node that is to vote: HOST:PORT, or a redis:// or rediss:// URL. The password can be set in REDISCLI_AUTH."`
	Via   []string `group:"addresses" placeholder:"URL" sep:"none" help:"A member of the running cluster, once for each group (default: the addresses that the nodes know)."`
	config.ClientTLS
	ConfigFile   string        `group:"addresses" name:"config" placeholder:"FILE" type:"plain" help:"A node's YAML file or redis.conf, which supplies the password and certificates that are not given otherwise."`
	LearnersOnly bool          `group:"other" help:"Only add the nodes as learners, and leave the voters as they are."`
	Wait         time.Duration `group:"other" default:"30m" help:"How long to wait for the failback to finish."`
	Help         bool          `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*FailbackFlags) Describe() (name, description string) {
	return "failback", "Moves a promoted cluster back to the named nodes, without losing writes. Retired nodes move their data aside " +
		"and join as learners. Once all have caught up, they become voters and take over leadership, and all other voters become learners. " +
		"If the command is interrupted, run it again. See raftkv help regions.\n\n" +
		"Exit status: 0 if the failback is complete, 1 if it was refused or is unfinished, 2 for a usage error, 7 if a node does not answer."
}

// Check implements config.Declaration.
func (f *FailbackFlags) Check() error { return checkWait(f.Wait) }

// A failback moves one group to its named nodes.
type failback struct {
	*run
	*group
	cluster *node // a member of the running cluster
}

// Run makes the nodes at addrs the voters of their groups. via holds the addresses of Via.
func (f *FailbackFlags) Run(ctx context.Context, addrs, via []client.Address, out *terminal.Output) error {
	ctx, cancel := admin.WithWait(ctx, f.Wait)
	defer cancel()
	r := &run{log: terminal.Log{Out: out}}
	defer r.close()
	all, err := r.planFailback(ctx, addrs, via)
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	steps := []func(*failback, context.Context) error{(*failback).addLearners, (*failback).awaitLearners}
	if !f.LearnersOnly {
		steps = append(steps, (*failback).addVoters, (*failback).demoteOthers)
	}
	for _, step := range steps {
		if err := each(all, func(b *failback) error { return step(b, ctx) }); err != nil {
			return fmt.Errorf("%w; run this command again to finish", err)
		}
	}
	return r.log.Err
}

func (r *run) planFailback(ctx context.Context, addrs, via []client.Address) (all []*failback, err error) {
	groups, err := r.inspect(ctx, addrs)
	if err != nil {
		return nil, err
	}
	running, err := r.inspect(ctx, via)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		b := &failback{run: r, group: g}
		if i := slices.IndexFunc(running, func(other *group) bool { return other.name == g.name }); i >= 0 {
			b.cluster = running[i].nodes[0]
		}
		all = append(all, b)
	}
	return all, each(all, func(b *failback) error { return b.repeat(ctx, func() error { return b.check(ctx) }) })
}

// check finds the running cluster, and returns nil once every named node is a member or can become one.
func (b *failback) check(ctx context.Context) error {
	if err := each(b.group.nodes, func(n *node) error { return retryable(n.refresh(ctx), n.name()+" to answer") }); err != nil {
		return err
	}
	c, err := b.findCluster(ctx)
	if err != nil {
		return err
	}
	for _, n := range b.group.nodes {
		switch m := c.member(n.Self.ID); {
		case m != nil && m.Dir != n.Self.Dir:
			return fmt.Errorf("the member at %s has the ID %s too; remove it, or start the node at %s with another ID and an empty data directory", m.Raft, n.name(), n.addr)
		case n.Role == api.Removed:
			return fmt.Errorf("%s was removed from its cluster; start it with an empty data directory, --learner and --join", n.name())
		case n.Cluster != c.Cluster && n.Cluster != "" && n.Role != api.Retired:
			return waitingFor(n.name() + " to retire, which it does once the new cluster reaches its Raft port")
		}
	}
	b.cluster = c
	return nil
}

// findCluster returns a member of the running cluster.
func (b *failback) findCluster(ctx context.Context) (*node, error) {
	candidates := []*node{b.cluster}
	if b.cluster == nil {
		candidates = nil
		for _, n := range b.group.nodes {
			for _, addr := range n.Successor {
				if !slices.ContainsFunc(candidates, func(c *node) bool { return c.addr.Host == addr }) {
					candidates = append(candidates, &node{addr: n.addr.At(addr)})
				}
			}
		}
	}
	if len(candidates) == 0 {
		return b.ownCluster(ctx)
	}
	var failure error
	for _, c := range candidates {
		if c.session == nil {
			c = b.open(c.addr)
		}
		if failure = c.refresh(ctx); failure == nil && (c.Leader == "" || c.Group != b.group.name) {
			failure = fmt.Errorf("%s is not a member of a running group %s", c.addr, b.group.name)
		}
		if failure == nil {
			return c, nil
		}
	}
	return nil, fmt.Errorf("%w; name a member of the running cluster with --via", failure)
}

// ownCluster returns a named node that is a member of the running cluster already. An old voter that has yet to
// retire also has a leader, but its cluster lacks the learner that was promoted, so all non-voters must answer.
func (b *failback) ownCluster(ctx context.Context) (*node, error) {
	for _, n := range b.group.nodes {
		if n.Leader == "" {
			continue
		}
		lag, err := lags(ctx, n)
		if err != nil {
			return nil, err
		}
		isSilent := func(m api.PromotionMember) bool { _, answers := lag[m.ID]; return !m.Voter && !answers }
		hasLearners := slices.ContainsFunc(n.Members, func(m api.PromotionMember) bool { return m.Learner })
		if !slices.ContainsFunc(n.Members, isSilent) && (hasLearners || isPromoted(n)) {
			return n, nil
		}
	}
	return nil, waitingFor(b.group.nodes[0].name() + " to retire, or to reach all learners of its cluster; --via can name a member of the running cluster")
}

// lags returns the number of log entries that each member lacks, or math.MaxInt64 if it has no data. It omits the
// members that n cannot reach.
func lags(ctx context.Context, n *node) (map[string]int64, error) {
	status, err := n.session.Do(ctx, admin.QueryTimeout, "RAFT.STATUS")
	byID := map[string]int64{}
	for _, m := range admin.Field(status, "nodes").Elems {
		switch id, match := admin.Field(m, "id").Text(), admin.Field(m, "match-index"); {
		case match.Int > 0:
			byID[id] = admin.Field(m, "lag").Int
		case !match.IsNull():
			byID[id] = math.MaxInt64
		}
	}
	return byID, retryable(err, n.name()+" to answer")
}

// addLearners adds the nodes that are not members yet, one at a time.
func (b *failback) addLearners(ctx context.Context) error {
	for _, n := range b.group.nodes {
		if b.cluster.member(n.Self.ID) != nil {
			continue
		}
		if n.Role == api.Retired {
			b.printf("%s moves its old data to before-recover-%s in its data directory.", n.name(), n.Cluster)
			if err := n.change(ctx, "RAFT.PROMOTE", "REJOIN", b.cluster.Cluster, b.cluster.Self.Raft); err != nil && !errors.Is(err, admin.ErrNoAnswer) {
				return err
			}
		}
		if err := b.repeat(ctx, func() error { return b.invite(ctx, n) }); err != nil {
			return fmt.Errorf("%w (raftkv members add %s %s --learner adds it)", err, n.Self.ID, n.Self.Raft)
		}
	}
	return nil
}

func (b *failback) invite(ctx context.Context, n *node) error {
	restarting := n.name() + " to restart and join"
	err := b.cluster.change(ctx, "RAFT.JOIN", n.Self.ID, n.Self.Raft, "LEARNER")
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), "requires a login"):
		return fmt.Errorf("%s has an outdated cluster secret and password: restart it with the cluster's current password, and run this command again", n.name())
	case strings.Contains(err.Error(), "cannot reach node"):
		return waitingFor(restarting)
	case !strings.Contains(err.Error(), "already holds cluster"):
		return retryable(err, "a leader")
	case n.refresh(ctx) == nil && n.Failure != "":
		return fmt.Errorf("%s cannot rejoin: %s", n.name(), n.Failure)
	}
	return waitingFor(restarting)
}

// awaitLearners waits for all nodes to catch up, so that the quorum spans both regions only briefly.
func (b *failback) awaitLearners(ctx context.Context) error {
	err := b.repeat(ctx, func() error {
		lag, err := lags(ctx, b.cluster)
		for _, n := range b.group.nodes {
			if entries, answers := lag[n.Self.ID]; err == nil && (!answers || entries > maxLag) {
				return waitingFor(n.name() + " to receive the data")
			}
		}
		return err
	})
	if err == nil {
		b.printf("%s: these nodes have the data: %s.", b.title(), strings.Join(b.ids(), ", "))
	}
	return err
}

func (b *failback) addVoters(ctx context.Context) error {
	return b.steps(ctx, func() (what string, request []string) {
		for _, n := range b.group.nodes {
			if m := b.cluster.member(n.Self.ID); m == nil || !m.Voter || m.Learner {
				return n.name() + " to vote", []string{"RAFT.JOIN", n.Self.ID, n.Self.Raft}
			}
		}
		return "", nil
	})
}

func (b *failback) demoteOthers(ctx context.Context) error {
	err := b.steps(ctx, func() (what string, request []string) {
		if first := b.group.nodes[0]; !slices.Contains(b.ids(), b.cluster.Leader) {
			return first.name() + " to lead", []string{"RAFT.TRANSFER", first.Self.ID}
		}
		for _, m := range b.cluster.Members {
			if (m.Voter || !m.Learner) && !slices.Contains(b.ids(), m.ID) {
				return m.ID + " to become a learner", []string{"RAFT.DEMOTE", m.ID}
			}
		}
		return "", nil
	})
	if err == nil {
		b.printf("%s: the voters are %s, and %s leads. All other members are learners.", b.title(), strings.Join(b.ids(), ", "), b.cluster.Leader)
	}
	return err
}

// steps sends the requests that next chooses from the cluster's latest state, until it returns none. It repeats a
// refused request, because the leader refuses any change that is unsafe at the moment.
func (b *failback) steps(ctx context.Context, next func() (what string, request []string)) error {
	return b.repeat(ctx, func() error {
		if err := b.cluster.refresh(ctx); err != nil {
			return retryable(err, b.cluster.name()+" to answer")
		}
		if b.cluster.Leader == "" {
			return waitingFor("a leader")
		}
		what, request := next()
		if request == nil {
			return nil
		}
		switch err := b.cluster.change(ctx, request...); {
		case err == nil:
			return waitingFor(what)
		case client.Code(err) != "" || errors.Is(err, admin.ErrNoAnswer):
			return retryable(err, what)
		default:
			return waitingFor(what + " (" + err.Error() + ")")
		}
	})
}

func (b *failback) title() string {
	if b.cluster.isSharded() {
		return "Group " + b.group.name
	}
	return "Cluster " + b.cluster.Cluster
}
