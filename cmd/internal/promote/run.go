package promote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

const (
	pollInterval = 100 * time.Millisecond
	// requestTimeout exceeds the 30 s for which RAFT.JOIN waits for a learner to catch up.
	requestTimeout = time.Minute
	// loginTimeout exceeds the 10 s for which a node with --network wan delays a login while it lacks its cluster's users.
	loginTimeout = 15 * time.Second
	// restartTimeout is how long a named node may refuse connections at the start of a run. An interrupted
	// run may have made it restart.
	restartTimeout = 3 * time.Second
	// fallBackTimeout exceeds the time after which a learner without data gives up on a silent leader.
	fallBackTimeout = 15 * time.Second
)

// A node is a connection to one node, with its last known state. It is not safe for concurrent use.
type node struct {
	api.PromotionState
	addr    client.Address
	session *admin.Session
}

// refresh replaces the node's state. options are passed to RAFT.PROMOTE STATE.
func (n *node) refresh(ctx context.Context, options ...string) error {
	reply, err := n.query(ctx, append([]string{"RAFT.PROMOTE", "STATE"}, options...))
	var s api.PromotionState
	switch {
	case admin.IsUnknownCommand(err):
		return fmt.Errorf("%s does not support RAFT.PROMOTE: it runs an older binary, or is not a RaftKV node", n.addr)
	case client.Code(err) != "":
		return fmt.Errorf("%s: %w", n.addr, err)
	case err != nil:
		return err
	case json.Unmarshal(reply.Str, &s) != nil || s.Self.ID == "":
		return fmt.Errorf("%s sent an invalid reply to RAFT.PROMOTE STATE", n.addr)
	}
	n.PromotionState = s
	return nil
}

// query runs a command that a node accepts even before it has its cluster's users. Such a node refuses a login, and
// stays that way if a failback was interrupted before it was added, so query then tries without one.
func (n *node) query(ctx context.Context, words []string) (resp.Value, error) {
	reply, err := n.session.Do(ctx, requestTimeout, words...)
	if client.Code(err) != "CLUSTERDOWN" {
		return reply, err
	}
	anonymous := n.addr
	anonymous.User, anonymous.Password = "", ""
	session := admin.NewSession(anonymous)
	defer session.Close()
	if reply, err := session.Do(ctx, requestTimeout, words...); err == nil {
		return reply, nil
	}
	return reply, err
}

// change runs a command without a result.
func (n *node) change(ctx context.Context, words ...string) error {
	if err := n.session.Change(ctx, requestTimeout, words...); err != nil {
		return fmt.Errorf("%s: %w", n.name(), err)
	}
	return nil
}

// name returns the node's ID, with its group if there are several.
func (n *node) name() string {
	if n.isSharded() {
		return n.Group + "/" + n.Self.ID
	}
	return cmp.Or(n.Self.ID, n.addr.String())
}

func (n *node) isSharded() bool { return len(n.Groups) > 0 || n.Group != shard.Home && n.Group != "" }

// member returns the member with the given ID as the node knows it, or nil.
func (n *node) member(id string) *api.PromotionMember {
	if i := slices.IndexFunc(n.Members, func(m api.PromotionMember) bool { return m.ID == id }); i >= 0 {
		return &n.Members[i]
	}
	return nil
}

// A group holds the named nodes of one Raft group.
type group struct {
	name  string
	nodes []*node // sorted by ID

	// The remaining fields are the plan of raftkv promote.
	first      *node  // the learner to promote or, if isPromoted, a voter of the new cluster
	isPromoted bool   // an earlier run has committed
	old        string // the UUID of the cluster to replace
	warnings   []string
}

func (g *group) ids() (ids []string) {
	for _, n := range g.nodes {
		ids = append(ids, n.Self.ID)
	}
	return ids
}

// A run holds the connections and the output of one command. Its methods may be called concurrently.
type run struct {
	quiet bool // print no text
	// expectsRestart lifts restartTimeout. It is set between calls of inspect.
	expectsRestart bool

	mu    sync.Mutex // guards the fields below
	log   terminal.Log
	nodes []*node
}

func (r *run) printf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.quiet {
		r.log.Printf(format, args...)
	}
}

// open returns a node that connects on first use.
func (r *run) open(addr client.Address) *node {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := &node{addr: addr, session: admin.NewSession(addr)}
	r.nodes = append(r.nodes, n)
	return n
}

func (r *run) close() {
	for _, n := range r.nodes {
		n.session.Close()
	}
	r.nodes = nil
}

// inspect fetches the states of the nodes at addrs, and sorts them into groups.
func (r *run) inspect(ctx context.Context, addrs []client.Address, options ...string) (groups []*group, err error) {
	var nodes []*node
	for _, addr := range addrs {
		n := r.open(addr)
		n.session.ConnectTimeout, nodes = loginTimeout, append(nodes, n)
	}
	began := time.Now()
	err = each(nodes, func(n *node) error {
		return r.repeat(ctx, func() error {
			err := n.refresh(ctx, options...)
			if errors.Is(err, admin.ErrNoAnswer) && !r.expectsRestart && time.Since(began) > restartTimeout {
				return err
			}
			if client.Code(err) == "CLUSTERDOWN" {
				return waitingFor(n.addr.String() + " to receive its cluster's users; until then, give its own requirepass in a URL")
			}
			return retryable(err, n.addr.String()+" to start")
		})
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(nodes, func(a, b *node) int {
		return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Self.ID, b.Self.ID))
	})
	for i, n := range nodes {
		if i == 0 || nodes[i-1].Group != n.Group {
			groups = append(groups, &group{name: n.Group})
		} else if nodes[i-1].Self.ID == n.Self.ID {
			return nil, fmt.Errorf("%s and %s are both %s", nodes[i-1].addr, n.addr, n.name())
		}
		g := groups[len(groups)-1]
		g.nodes = append(g.nodes, n)
	}
	return groups, nil
}

// waitingFor is the result of a step that has to be repeated. It completes "waiting for".
type waitingFor string

func (w waitingFor) Error() string { return "waiting for " + string(w) }

// retryable converts the errors of an election or a restart into waitingFor.
func retryable(err error, what string) error {
	if admin.IsTransient(err) || errors.Is(err, admin.ErrNoAnswer) {
		return waitingFor(what)
	}
	return err
}

// repeat calls step until it succeeds or fails permanently. It prints what it waits for whenever that changes.
func (r *run) repeat(ctx context.Context, step func() error) error {
	var last waitingFor
	for {
		err := step()
		reason, waiting := errors.AsType[waitingFor](err)
		switch {
		case err == nil, ctx.Err() == nil && !waiting:
			return err
		case waiting && reason != last && ctx.Err() == nil:
			r.printf("Waiting for %s.", string(reason))
			last = reason
		}
		if !sleep.For(ctx, pollInterval) {
			return fmt.Errorf("%v while waiting for %s", context.Cause(ctx), string(cmp.Or(last, "a reply")))
		}
	}
}

// each calls fn for all items concurrently, and returns the first error in their order.
func each[T any](items []T, fn func(T) error) error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { errs[i] = fn(item) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}
