package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
)

type healthJSON struct {
	Status string `json:"status"`
}

// health says that the process answers. A node without a leader is healthy too, because a
// restart would not help.
func (s *Server) health(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, healthJSON{"ok"})
}

// ready says whether this node can answer a linearizable read now. For that it must reach
// the leader, the leader must reach a majority, and this node must have applied all
// earlier writes. With ?voter it must have a vote, too: a learner can answer reads, but does not
// count towards a quorum.
func (s *Server) ready(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	if reason := s.stuck(); reason != "" {
		noLeader(w, "not ready: "+reason)
		return
	}
	if _, err := s.Cluster.FollowerBarrier(ctx); err != nil {
		noLeader(w, "not ready: "+s.missing(r.Context(), err))
		return
	}
	if r.URL.Query().Has("voter") && !s.votes(r.Context()) {
		noLeader(w, "not ready: this node has no vote: it is a learner, or has not caught up yet")
		return
	}
	writeJSON(w, http.StatusOK, healthJSON{"ready"})
}

// safeToStop answers whether the cluster keeps its quorum if this node stops now. It has its own path
// because older releases would ignore a parameter of /readyz and answer 200.
func (s *Server) safeToStop(w http.ResponseWriter, r *http.Request) {
	var refused *api.RefusedError
	switch err := s.Cluster.SafeToStop(r.Context()); {
	case err == nil:
		writeJSON(w, http.StatusOK, healthJSON{"safe"})
	case errors.As(err, &refused) && refused.Final:
		writeError(w, http.StatusConflict, "not safe to stop: "+err.Error())
	default:
		noLeader(w, "not safe to stop: "+err.Error())
	}
}

// votes reports whether this node has a vote. Members would not do: it takes a node for a voter
// that came back with an older copy of its data.
func (s *Server) votes(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status := s.Cluster.Status(ctx)
	return slices.ContainsFunc(status.Nodes, func(n api.MemberStatus) bool { return n.ID == status.NodeID && n.Voter })
}

// stuck describes the slow log entry that this node is applying, or returns "". It names no keys,
// because /readyz needs no password.
func (s *Server) stuck() string {
	slow := s.Cluster.SlowEntry()
	if slow.Index == 0 {
		return ""
	}
	return fmt.Sprintf("log entry %d has been running for %.1f s; the node's log names its commands", slow.Index, slow.Running.Seconds())
}

const noLeaderKnown = "no leader is known: one is being elected, or a majority of the nodes cannot be reached"

// missing says why a barrier failed.
func (s *Server) missing(ctx context.Context, err error) string {
	if errors.Is(err, api.ErrShutdown) {
		return err.Error()
	}
	if reason := s.stuck(); reason != "" {
		return reason
	}
	leader, self, known := s.Cluster.Leader()
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status := s.Cluster.Status(ctx)
	switch {
	case status.Role == api.Removed:
		return "this node was removed from its cluster; stop it, and use a member"
	case status.Role == api.Diverged:
		return "this node's state differs from the others': repair it with RAFT.REBUILD"
	case !known:
		return noLeaderKnown
	case self:
		return "this node is the leader, but a majority of the nodes does not answer"
	}
	for _, n := range status.Nodes {
		if n.ID == leader.ID && !n.Reachable {
			return "the leader, " + leader.ID + ", does not answer"
		}
	}
	return "this node has not caught up with the leader, " + leader.ID + ", or the leader cannot reach a majority"
}
