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

// health handles /healthz. A node without a leader is healthy, because a restart would not help.
func (s *Server) health(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, healthJSON{"ok"})
}

// ready handles /readyz. It succeeds if this node can serve a linearizable read: it reaches the
// leader, the leader reaches a quorum, and all earlier writes are applied. The leader must also be
// committing its pending entries, if it has any. This node must know its cluster's users, no read or write of a
// cold file may hang here, and the search indexes must have been rebuilt. With ?voter the node must be a voter,
// since a learner serves reads but does not count toward the quorum.
func (s *Server) ready(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	if hung := s.Cluster.HungColdIO(); hung > 0 {
		unavailable(w, fmt.Sprintf("not ready: a read or write of a cold file has been waiting for the disk for %.1f s", hung.Seconds()))
		return
	}
	if reason := s.slowEntryReason(); reason != "" {
		unavailable(w, "not ready: "+reason)
		return
	}
	if _, err := s.Cluster.FollowerBarrier(ctx); err != nil {
		unavailable(w, "not ready: "+s.notReadyReason(r.Context(), err))
		return
	}
	if s.CheckStanding != nil {
		if err := s.CheckStanding(ctx); err != nil {
			unavailable(w, "not ready: "+err.Error())
			return
		}
	}
	if s.Cluster.CommitsStalled() {
		unavailable(w, "not ready: the leader cannot commit: a majority of the voters stores none of its entries")
		return
	}
	if s.Rebuilding != nil && s.Rebuilding(false) { // false: after the barrier, no log entries remain to be replayed
		unavailable(w, "not ready: this node is still rebuilding its search indexes")
		return
	}
	if r.URL.Query().Has("voter") && !s.isVoter(r.Context()) {
		unavailable(w, "not ready: this node has no vote: it is a learner, or has not caught up yet")
		return
	}
	writeJSON(w, http.StatusOK, healthJSON{"ready"})
}

// safeToStop handles /safe-to-stop, which reports whether the cluster keeps its quorum if this node
// stops. It is a separate endpoint because older releases would ignore a new /readyz parameter and
// return 200.
func (s *Server) safeToStop(w http.ResponseWriter, r *http.Request) {
	var refused *api.RefusedError
	switch err := s.Cluster.SafeToStop(r.Context()); {
	case err == nil:
		writeJSON(w, http.StatusOK, healthJSON{"safe"})
	case errors.As(err, &refused) && refused.Final:
		writeError(w, http.StatusConflict, "not safe to stop: "+err.Error())
	default:
		unavailable(w, "not safe to stop: "+err.Error())
	}
}

// isVoter reports whether this node is a voter. It uses Status because Members still lists a node
// as a voter after it restarts with an older copy of its data.
func (s *Server) isVoter(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status := s.Cluster.Status(ctx)
	return slices.ContainsFunc(status.Nodes, func(n api.MemberStatus) bool { return n.ID == status.NodeID && n.Voter })
}

// slowEntryReason describes the slow log entry being applied, or returns "" if there is none. It
// omits key names because /readyz is unauthenticated.
func (s *Server) slowEntryReason() string {
	slow := s.Cluster.SlowEntry()
	if slow.Index == 0 {
		return ""
	}
	return fmt.Sprintf("log entry %d has been running for %.1f s; the node's log names its commands", slow.Index, slow.Running.Seconds())
}

const noLeaderKnown = "no leader is known: one is being elected, or a majority of the nodes cannot be reached"

// notReadyReason explains a failed barrier.
func (s *Server) notReadyReason(ctx context.Context, err error) string {
	if errors.Is(err, api.ErrShutdown) {
		return err.Error()
	}
	if reason := s.slowEntryReason(); reason != "" {
		return reason
	}
	leader, self, known := s.Cluster.Leader()
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status := s.Cluster.Status(ctx)
	switch {
	case status.Role == api.Retired:
		return api.ErrRetired.Error()
	case status.Role == api.Removed:
		return "this node was removed from its cluster; stop it, and use a member"
	case status.ForkIndex > 0:
		return "this node " + api.DescribeFork(status.ForkIndex)
	case status.Role == api.Diverged && !known:
		return "this node's state differs from the others', and " + noLeaderKnown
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
