package proc

import (
	"fmt"
	"time"
)

// Status is a parsed RAFT.STATUS reply.
type Status struct {
	NodeID, ClusterID, Role, LeaderID, Leader string
	Term, CommitIndex, AppliedIndex           int64
	LastLogIndex, SnapshotIndex               int64
	ClusterVersion                            int64
	SlowEntryMS                               int64 // how long the running entry has taken, if that is over a second
	Nodes                                     []Member
}

// Member is a node listed in a Status. Knows is the newest cluster version that its binary
// supports. MatchIndex, Lag and Knows are -1 if the node did not respond.
type Member struct {
	ID, Role, Raft, RESP, HTTP string
	Voter                      string // "yes" or "no"; empty from older binaries
	MatchIndex, Lag, Knows     int64
	ForkIndex                  int64         // where its log parts from the leader's; -1 if it does not
	RecoveryPoint              time.Duration // negative if there is none
}

// Votes reports whether the member is a reachable voter.
func (m Member) Votes() bool {
	return m.MatchIndex >= 0 && m.Role != "learner" && m.Voter != "no"
}

// Member returns the member with this id.
func (s *Status) Member(id string) (Member, bool) {
	for _, m := range s.Nodes {
		if m.ID == id {
			return m, true
		}
	}
	return Member{}, false
}

// Voters returns the number of voters.
func (s *Status) Voters() (count int) {
	for _, m := range s.Nodes {
		if m.Role != "learner" {
			count++
		}
	}
	return count
}

// Status runs RAFT.STATUS on the node.
func (n *Node) Status() (*Status, error) {
	reply, err := n.Do("RAFT.STATUS")
	if err != nil {
		return nil, err
	}
	return ParseStatus(reply)
}

// ParseStatus parses a reply to RAFT.STATUS.
func ParseStatus(reply any) (*Status, error) {
	top, err := fields(reply)
	if err != nil {
		return nil, err
	}
	s := &Status{
		NodeID: text(top["node-id"]), ClusterID: text(top["cluster-id"]), Role: text(top["role"]),
		LeaderID: text(top["leader-id"]), Leader: text(top["leader"]),
		Term: number(top["term"]), CommitIndex: number(top["commit-index"]), AppliedIndex: number(top["applied-index"]),
		LastLogIndex: number(top["last-log-index"]), SnapshotIndex: number(top["snapshot-index"]),
		ClusterVersion: number(top["cluster-version"]), SlowEntryMS: number(top["slow-entry-ms"]),
	}
	nodes, _ := top["nodes"].([]any)
	for _, node := range nodes {
		f, err := fields(node)
		if err != nil {
			return nil, err
		}
		point, err := time.ParseDuration(text(f["recovery-point-seconds"]) + "s")
		if err != nil {
			point = -1
		}
		s.Nodes = append(s.Nodes, Member{
			ID: text(f["id"]), Role: text(f["role"]), Raft: text(f["raft"]), RESP: text(f["resp"]), HTTP: text(f["http"]),
			Voter: text(f["voter"]), MatchIndex: number(f["match-index"]), Knows: number(f["known-version"]),
			Lag: number(f["lag"]), RecoveryPoint: point, ForkIndex: number(f["fork-index"]),
		})
	}
	return s, nil
}

// fields reads a map, which is a flat array in RESP2.
func fields(reply any) (map[string]any, error) {
	out := map[string]any{}
	switch r := reply.(type) {
	case map[any]any:
		for k, v := range r {
			out[text(k)] = v
		}
	case []any:
		for i := 0; i+1 < len(r); i += 2 {
			out[text(r[i])] = r[i+1]
		}
	default:
		return nil, fmt.Errorf("%T is no map", reply)
	}
	return out, nil
}

func text(v any) string {
	s, _ := v.(string)
	return s
}

func number(v any) int64 {
	if n, ok := v.(int64); ok {
		return n
	}
	return -1
}
