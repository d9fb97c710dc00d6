package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// A Report is a diagnosis and its source.
type Report struct {
	diagnosis.Report
	// JSON is the report as the node sent it, including fields that this binary does not know.
	JSON []byte `json:"-"`
	// Limited is set if the node runs a release without RAFT.DOCTOR. The diagnosis is then derived
	// from RAFT.STATUS, and covers only roles and lag.
	Limited bool `json:"limited,omitempty"`
}

// Member returns the member with the given ID, or nil.
func (r *Report) Member(id string) *diagnosis.Member {
	if i := slices.IndexFunc(r.Members, func(m diagnosis.Member) bool { return m.ID == id }); i >= 0 {
		return &r.Members[i]
	}
	return nil
}

// Roles is like Report for a caller that needs only the members' roles and addresses. It makes the node
// run no diagnosis, unless the node refuses RAFT.STATUS.
func (s *Session) Roles(ctx context.Context) (*Report, error) {
	v, err := s.Do(ctx, QueryTimeout, "RAFT.STATUS")
	switch {
	case client.Code(err) != "" && s.conn != nil:
		return s.Report(ctx)
	case err != nil:
		return nil, err
	}
	return &Report{Report: diagnosis.Diagnose(parseStatus(v)), Limited: true}, nil
}

func (s *Session) fetch(ctx context.Context) (*Report, error) {
	v, err := s.Do(ctx, QueryTimeout, "RAFT.DOCTOR", "JSON")
	r := &Report{JSON: v.Str, Limited: IsUnknownCommand(err)}
	if r.Limited {
		v, err = s.Do(ctx, QueryTimeout, "RAFT.STATUS")
	}
	switch {
	case IsUnknownCommand(err):
		return nil, fmt.Errorf("%s does not support RAFT.STATUS: it is not the client port of a RaftKV node", s.nodes[0])
	case client.Code(err) != "" && s.conn != nil: // a failed login already names the node
		return nil, fmt.Errorf("%s: %w", s.nodes[0], err)
	case err != nil:
		return nil, err
	case r.Limited:
		r.Report = diagnosis.Diagnose(parseStatus(v))
		r.JSON, err = json.Marshal(r)
		return r, err
	case json.Unmarshal(v.Str, &r.Report) != nil || r.Verdict == "":
		return nil, fmt.Errorf("%s sent an invalid reply to RAFT.DOCTOR", s.nodes[0])
	}
	return r, nil
}

// IsUnknownCommand reports whether err is the reply of a server that lacks the command.
func IsUnknownCommand(err error) bool {
	return client.Code(err) == "ERR" && strings.Contains(err.Error(), "unknown command")
}

// parseStatus converts a reply to RAFT.STATUS from any release. Missing fields count as zero.
func parseStatus(status resp.Value) diagnosis.Cluster {
	c := diagnosis.Cluster{
		Time: time.Now(), Reporter: Field(status, "node-id").Text(), ID: Field(status, "cluster-id").Text(),
		Version: uint64(Field(status, "cluster-version").Int), Term: uint64(Field(status, "term").Int),
	}
	if Field(status, "role").Text() == string(api.Removed) { // it lists the members of its former cluster
		c.Members = []diagnosis.Member{{ID: c.Reporter, Role: string(api.Removed), Up: true}}
		return c
	}
	for _, n := range Field(status, "nodes").Elems {
		role := Field(n, "role").Text()
		var point *float64
		if seconds, err := strconv.ParseFloat(Field(n, "recovery-point-seconds").Text(), 64); err == nil {
			point = &seconds
		}
		c.Members = append(c.Members, diagnosis.Member{
			ID: Field(n, "id").Text(), Role: role, RESP: Field(n, "resp").Text(), HTTP: Field(n, "http").Text(), Raft: Field(n, "raft").Text(),
			Voter: Field(n, "voter").Text() != "no" && role != string(api.Learner),
			Up:    role != string(api.Down) && !Field(n, "match-index").IsNull(),
			Lag:   uint64(Field(n, "lag").Int), Learner: point != nil, RecoveryPoint: point,
		})
	}
	return c
}

// Field returns the value of a name in a map reply, or the zero Value.
func Field(v resp.Value, name string) resp.Value {
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if v.Elems[i].Text() == name {
			return v.Elems[i+1]
		}
	}
	return resp.Value{}
}
