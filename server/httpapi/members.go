package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/events"
)

// maxMemberRequestBytes limits the body size of membership requests.
const maxMemberRequestBytes = 64 << 10

// join handles POST /join with {"node_id": "node2", "raft_address": "host:port"}. "learner" adds a
// non-voter; "force" promotes the node even if that leaves no reachable quorum.
func (s *Server) join(w http.ResponseWriter, r *http.Request) {
	const form = `{"node_id": …, "raft_address": …}`
	fields, ok := readFields(w, r, form, "node_id", "raft_address", "learner", "force")
	if !ok {
		return
	}
	in, err := s.joinRequest(fields)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), memberTimeout)
	defer cancel()
	if err := s.changeMember(ctx, r, in.ID, func() error { return s.Cluster.Join(ctx, in) }); err != nil {
		s.writeMemberError(w, err)
		return
	}
	role := "voter"
	if in.Learner {
		role = "learner"
	}
	writeJSON(w, http.StatusOK, struct {
		NodeID string `json:"node_id"`
		Role   string `json:"role"`
	}{in.ID, role})
}

// joinRequest parses and locally validates a join request.
func (s *Server) joinRequest(fields object) (in api.JoinRequest, err error) {
	for _, f := range []struct {
		name  string
		into  *string
		check func(string) error
	}{{"node_id", &in.ID, s.CheckID}, {"raft_address", &in.Raft, s.CheckAddress}} {
		if *f.into, err = fields.text(f.name); err != nil {
			return in, err
		}
		if *f.into == "" {
			return in, errors.New(`"node_id" and "raft_address" are required`)
		}
		if err = f.check(*f.into); err != nil {
			return in, fmt.Errorf("%q: %w", f.name, err)
		}
	}
	if in.Learner, err = fields.boolean("learner"); err != nil {
		return in, err
	}
	if in.Force, err = fields.boolean("force"); err == nil && in.Force && in.Learner {
		err = errors.New(`"force" is for voters and cannot be combined with "learner"`)
	}
	return in, err
}

// readFields parses the JSON body of a membership request; form is an example body for error
// messages. On failure it writes the error response and returns false.
func readFields(w http.ResponseWriter, r *http.Request, form string, known ...string) (object, bool) {
	if rejectQuery(w, r, "send everything in the body") {
		return nil, false
	}
	body, err := readBody(w, r, maxMemberRequestBytes)
	if err != nil {
		writeBodyError(w, err)
		return nil, false
	}
	// An empty body asks to remove this node. Do not accept an empty form as such a request: curl
	// -d "$VAR" sends one by accident if VAR is unset.
	isForm := strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded")
	if len(body) == 0 && r.URL.Path == "/leave" && !isForm {
		return nil, true
	}
	fields, err := parseObject(body, known...)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error()+"; send "+form+" as JSON")
		return nil, false
	}
	return fields, true
}

// leave handles POST /leave with {"node_id": "node2"}. Without a body it removes this node. "force"
// proceeds even if no quorum would remain.
func (s *Server) leave(w http.ResponseWriter, r *http.Request) {
	fields, ok := readFields(w, r, `{"node_id": …}`, "node_id", "force")
	if !ok {
		return
	}
	id, err := fields.text("node_id")
	if err == nil && fields != nil && id == "" {
		err = errors.New(`"node_id" is missing; to remove this node, send no body`)
	}
	force, forceErr := fields.boolean("force")
	err = cmp.Or(err, forceErr)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), memberTimeout)
	defer cancel()
	leave := s.Cluster.Leave
	if force {
		leave = s.Cluster.ForceLeave
	}
	if err := s.changeMember(ctx, r, id, func() error { return leave(ctx, id) }); err != nil {
		var refused *api.RefusedError
		if errors.As(err, &refused) && id != "" && !s.isMember(id) {
			writeError(w, http.StatusNotFound, refused.Reason)
			return
		}
		s.writeMemberError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, struct {
		Left bool `json:"left"`
	}{true})
}

// changeMember runs a membership change and attributes it to the request's client.
func (s *Server) changeMember(ctx context.Context, r *http.Request, id string, change func() error) error {
	err := s.Events.ChangeMember(ctx, events.Claim{Subject: id, User: userOf(r), Address: r.RemoteAddr}, change)
	s.AuditLog.Request(userOf(r), r.RemoteAddr, "raft."+strings.TrimPrefix(r.URL.Path, "/"), err)
	return err
}

// isMember reports whether id is a member, according to local state.
func (s *Server) isMember(id string) bool {
	return slices.ContainsFunc(s.Cluster.Members(), func(m api.MemberStatus) bool { return m.ID == id })
}

// writeMemberError responds to a failed membership change. Changes are forwarded to the leader, so
// a redirect means that the leader changed and the client should retry.
func (s *Server) writeMemberError(w http.ResponseWriter, err error) {
	if isMoved(err) {
		unavailable(w, "the leader is changing; try again")
		return
	}
	if errors.Is(err, context.DeadlineExceeded) {
		unknownOutcome(w, "this takes long, and may still succeed: see /status")
		return
	}
	s.fail(w, err)
}

// memberJSON is a member in the /status response.
type memberJSON struct {
	ID          string  `json:"id"`
	Role        string  `json:"role"`
	Raft        string  `json:"raft"`
	RESP        string  `json:"resp"`
	HTTP        string  `json:"http"`
	MatchIndex  *uint64 `json:"match_index"`
	Lag         *uint64 `json:"lag"`
	LastContact *int64  `json:"last_contact_ms"`
	Knows       *uint64 `json:"known_version"`
	Voter       bool    `json:"voter"`
	Alive       bool    `json:"alive"`
	Problem     *string `json:"problem"`
	// RecoveryPoint is present for a permanent learner, if it is known.
	RecoveryPoint *float64 `json:"recovery_point_seconds,omitempty"`
}

// status handles GET /status. It works without a quorum.
func (s *Server) status(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	diagnosed := make(chan diagnosis.Report, 1)
	go func() { diagnosed <- s.Diagnose() }()
	st := s.Cluster.Status(ctx)
	report := <-diagnosed
	nodes := make([]memberJSON, 0, len(st.Nodes))
	for _, n := range st.Nodes {
		m := memberJSON{ID: n.ID, Role: string(n.Role), Raft: n.Raft, RESP: n.RESP, HTTP: n.HTTP, Voter: n.Voter, Alive: n.Alive}
		m.RecoveryPoint = n.RecoveryPoint.Optional()
		if n.Reachable {
			m.MatchIndex, m.Lag, m.LastContact = &n.MatchIndex, &n.Lag, &n.LastContactMS
		}
		if n.Reachable && n.Knows > 0 {
			m.Knows = &n.Knows
		}
		if n.Problem != "" {
			m.Problem = &n.Problem
		}
		nodes = append(nodes, m)
	}
	writeJSON(w, http.StatusOK, struct {
		Verdict       diagnosis.Verdict   `json:"verdict"`
		Tolerates     int                 `json:"tolerated_failures"`
		Findings      []diagnosis.Finding `json:"findings"`
		NodeID        string              `json:"node_id"`
		ClusterID     string              `json:"cluster_id"`
		Version       uint64              `json:"cluster_version"`
		Role          string              `json:"role"`
		Term          uint64              `json:"term"`
		LeaderID      string              `json:"leader_id"`
		Leader        string              `json:"leader"`
		LeaderHTTP    string              `json:"leader_http"`
		CommitIndex   uint64              `json:"commit_index"`
		AppliedIndex  uint64              `json:"applied_index"`
		LastLogIndex  uint64              `json:"last_log_index"`
		SnapshotIndex uint64              `json:"snapshot_index"`
		Nodes         []memberJSON        `json:"nodes"`
		SlowIndex     uint64              `json:"slow_entry_index"`
		SlowMS        int64               `json:"slow_entry_ms"`
		diagnosis.Sharding
	}{
		report.Verdict, report.Tolerates, report.Redacted(),
		st.NodeID, st.ClusterID, st.ClusterVersion, string(st.Role), st.Term, st.Leader.ID, st.Leader.RESP, st.Leader.HTTP,
		st.CommitIndex, st.AppliedIndex, st.LastLogIndex, st.SnapshotIndex, nodes, st.Slow.Index, st.Slow.Running.Milliseconds(),
		report.Sharding,
	})
}
