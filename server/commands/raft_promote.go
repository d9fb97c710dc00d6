package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/users"
)

// maxPromoteRequest caps the JSON argument of RAFT.PROMOTE COMMIT.
const maxPromoteRequest = 64 << 10

var declRaftDemote = command{
	Command: spec.Command{
		Name: "RAFT.DEMOTE", Syntax: "node-id", Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0", Cost: "O(1)",
		Summary: "Makes a voter a learner. Fails for the leader, and if no reachable quorum would remain.",
	},
	run: withPromoter(clusterWide(cmdRaftDemote)),
}

func cmdRaftDemote(s caller, args [][]byte, w *resp.Writer) error {
	id := string(args[1])
	return s.awaitOK(w, func(ctx context.Context) error {
		return s.shared.Events.ChangeMember(ctx, s.claim(id), func() error { return s.srv.Promoter.Demote(ctx, id) })
	})
}

// declRaftPromote declares the steps of raftkv promote and raftkv failback. A learner or retired node has no
// quorum, so it authorizes them with the users that it has.
func declRaftPromote() command {
	sub := func(name, syntax, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0",
				Cost: "O(N), where N is the number of nodes", Tips: []string{"nondeterministic_output"}, Summary: summary,
			},
			run: withPromoter(run),
		}
	}
	return command{
		Command: spec.Command{
			Name: "RAFT.PROMOTE", Group: spec.RaftGroup, Since: "7.2.0", Cost: "Depends on subcommand.",
			Summary: "A container for the steps of raftkv promote and raftkv failback.",
		},
		sub: []command{
			sub("COMMIT", "request", "Makes this learner the first voter of a new cluster. Use raftkv promote instead.", promotionStep(cmdPromoteCommit)),
			sub("FORGET", "node-id", "Stops retiring and watching a member of an earlier cluster. Use it only if that node's data is destroyed.", clusterWide(cmdPromoteForget)),
			sub("GROUPS", "[FORCE] [name raft-address [name raft-address ...]]", "Adds promoted groups to their cluster again; with FORCE, even if another group is down. Use raftkv promote instead.", clusterWide(cmdPromoteGroups)),
			helpCommand("RAFT.PROMOTE", spec.RaftGroup, spec.Stale, "7.2.0"),
			sub("PREPARE", "attempt node-id [gone-id [gone-id ...]]", "Cancels all other attempts to promote this learner. Use raftkv promote instead.", promotionStep(cmdPromotePrepare)),
			sub("REJOIN", "cluster-id raft-address", "Moves this retired node's data aside, so that it can join the new cluster. Use raftkv failback instead.", cmdPromoteRejoin),
			sub("STATE", "[PROBE | CHECK]", "Describes this node's log and members as JSON. With PROBE, a learner checks which members answer; with CHECK, it verifies its files.", cmdPromoteState),
		},
	}
}

func withPromoter(run handler) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		if s.srv.Promoter == nil {
			return errNoGroups
		}
		return run(s, args, w)
	}
}

// promotionStep refuses a step in a recovered group, whose users may be out of date, unless the node may be promoted.
// auth.CheckStanding admits the step on every node of such a group, because it does not know the node's role.
func promotionStep(run handler) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		if t := s.UserTable(); t.Standing() == users.Recovered {
			if state := s.srv.Promoter.State(s.Context(), false); !state.MayBePromoted() {
				return auth.StandingError(t)
			}
		}
		return run(s, args, w)
	}
}

func cmdPromoteState(s caller, args [][]byte, w *resp.Writer) error {
	has := func(option string) bool { return len(args) == 3 && strings.EqualFold(string(args[2]), option) }
	checker, canCheck := s.srv.Promoter.(api.PromotionChecker)
	probe, check := has("PROBE"), has("CHECK") && canCheck
	if len(args) > 2 && !probe && !check {
		return resp.ErrSyntax
	}
	denied, unready := s.checkPromotionSteps()
	if check && slices.Contains(denied, "raft.promote|commit") { // the check is as costly as a snapshot
		return resp.Error("NOPERM CHECK needs the permission to run 'raft.promote|commit'")
	}
	return s.await(func(ctx context.Context) error {
		var state api.PromotionState
		if check {
			state = checker.Check(ctx)
		} else {
			state = s.srv.Promoter.State(ctx, probe)
		}
		if state.Denied = denied; unready != nil && state.MayBePromoted() {
			state.Obstacle = unready.Error()
		}
		text, err := json.Marshal(state)
		w.Bulk(text)
		return err
	})
}

// checkPromotionSteps returns api.PromotionState.Denied, and an error if the node would refuse PREPARE to every user.
func (s caller) checkPromotionSteps() (denied []string, unready error) {
	for _, step := range []string{"RAFT.PROMOTE PREPARE - -", "RAFT.PROMOTE COMMIT -", "RAFT.PROMOTE GROUPS", "RAFT.GROUP LIST"} {
		line := bytes.Fields([]byte(step))
		decl, ok := s.shared.Catalog.Lookup(line)
		if ok && s.Account().Check(decl, line).Reason != acl.Allowed {
			denied = append(denied, decl.FullName())
		}
		if ok && decl.Name == "PREPARE" {
			unready = auth.CheckStanding(s.UserTable(), decl, line)
		}
	}
	return denied, unready
}

func cmdPromotePrepare(s caller, args [][]byte, w *resp.Writer) error {
	var without []string
	for _, id := range args[4:] {
		without = append(without, string(id))
	}
	return replyOKOnSuccess(w, s.srv.Promoter.Prepare(string(args[2]), string(args[3]), without))
}

func cmdPromoteCommit(s caller, args [][]byte, w *resp.Writer) error {
	var r api.PromoteRequest
	if len(args[2]) > maxPromoteRequest || json.Unmarshal(args[2], &r) != nil {
		return resp.Error("ERR the request must be JSON of at most 64 KiB; use raftkv promote")
	}
	author := s.claim("")
	r.User, r.Address = author.User, author.Address
	return s.awaitOK(w, func(ctx context.Context) error { return s.srv.Promoter.Commit(ctx, r) })
}

func cmdPromoteRejoin(s caller, args [][]byte, w *resp.Writer) error {
	return replyOKOnSuccess(w, s.srv.Promoter.Rejoin(string(args[2]), string(args[3])))
}

func cmdPromoteForget(s caller, args [][]byte, w *resp.Writer) error {
	id := string(args[2])
	return s.awaitOK(w, func(ctx context.Context) error { return s.srv.Promoter.Forget(ctx, id) })
}

func cmdPromoteGroups(s caller, args [][]byte, w *resp.Writer) error {
	force, pairs := args[2:2+len(args)%2], args[2+len(args)%2:]
	c := api.GroupChange{Op: api.AddPromoted, Promoted: map[string]string{}}
	for i := 0; i < len(pairs); i += 2 {
		addr := string(pairs[i+1])
		if _, port := route.HostPort(addr); port <= 0 || port > 65535 {
			return resp.Error("ERR '" + addr + "' is not a Raft address; use host:port")
		}
		c.Promoted[string(pairs[i])] = addr
	}
	return s.changeGroups(c, force, w)
}
