package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestMembers(t *testing.T) {
	n := &node{}
	url := start(t, n)
	expect(t, "POST", url+"/join", `{"node_id": "node2", "raft_address": "localhost:8001"}`, 200, `{"node_id":"node2","role":"voter"}`)
	if want := (api.JoinRequest{ID: "node2", Raft: "localhost:8001"}); n.joined != want {
		t.Errorf("joined %+v, want %+v", n.joined, want)
	}
	expect(t, "POST", url+"/join", `{"node_id": "n3", "raft_address": "h:1", "learner": true}`, 200, `{"node_id":"n3","role":"learner"}`)
	if !n.joined.Learner {
		t.Error("not joined as a learner")
	}
	expect(t, "POST", url+"/leave", `{"node_id": "node2"}`, 200, `{"left":true}`)
	expect(t, "POST", url+"/leave", "", 200, `{"left":true}`)
	if got := fmt.Sprintf("%q", n.left); got != `["node2" ""]` {
		t.Errorf("left %s", got)
	}
	n.member = &api.RefusedError{Reason: "node2 is already a member"}
	expect(t, "POST", url+"/join", `{"node_id": "node2", "raft_address": "h:1"}`, 409, `{"error":"node2 is already a member"}`)
	n.member = &api.RefusedError{Reason: "no"}
	expect(t, "POST", url+"/leave", `{"node_id": "nobody"}`, 404, `{"error":"no"}`)
	expect(t, "POST", url+"/leave", `{"node_id": "n2"}`, 409, `{"error":"no"}`)
	expect(t, "POST", url+"/leave", "", 409, `{"error":"no"}`)
	n.member = &api.NotLeaderError{}
	expect(t, "POST", url+"/leave", "", 503, `…`)
}

func TestForcedAndEmptyChanges(t *testing.T) {
	n := &node{}
	url := start(t, n)
	expect(t, "POST", url+"/join", `{"node_id": "n3", "raft_address": "h:1", "force": true}`, 200, `{"node_id":"n3","role":"voter"}`)
	expect(t, "POST", url+"/join", `{"node_id": "n4", "raft_address": "h:1", "force": true, "learner": true}`, 400, `…`)
	if want := (api.JoinRequest{ID: "n3", Raft: "h:1", Force: true}); n.joined != want {
		t.Errorf("joined %+v, want %+v", n.joined, want)
	}
	expect(t, "POST", url+"/leave", `{"node_id": "n2", "force": true}`, 200, `{"left":true}`)
	for _, body := range []string{`{"node_id": ""}`, `{"node_id": null}`, `{"force": true}`, `{"node_id": "n2", "force": "yes"}`} {
		expect(t, "POST", url+"/leave", body, 400, `…`)
	}
	expect(t, "POST", url+"/leave", "", 400, `{"error":"the body is empty…`, "Content-Type: application/x-www-form-urlencoded")
	if got := fmt.Sprintf("%q", n.left); got != `["n2 by force"]` {
		t.Errorf("left %s", got)
	}
}

func TestSafeToStop(t *testing.T) {
	n := &node{password: "secret"}
	url := start(t, n) + "/safe-to-stop"
	expect(t, "GET", url, "", 200, `{"status":"safe"}`)
	n.member = &api.RefusedError{Reason: "n2 does not answer"}
	expect(t, "GET", url, "", 503, `{"error":"not safe to stop: n2 does not answer"}`)
	n.member = &api.RefusedError{Reason: "one voter", Final: true}
	expect(t, "GET", url, "", 409, `{"error":"not safe to stop: one voter"}`)
}

func TestStatus(t *testing.T) {
	url := start(t, &node{})
	_, body := call(t, "GET", url+"/status", "")
	var got map[string]any
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatal(err)
	}
	nodes := got["nodes"].([]any)
	first, second := nodes[0].(map[string]any), nodes[1].(map[string]any)
	if got["leader_id"] != "n1" || got["role"] != "leader" || first["match_index"] != 9.0 || second["match_index"] != nil || second["http"] != "n2:8080" ||
		got["verdict"] != "degraded" || !strings.Contains(body, "hot-key") || strings.Contains(body, "secret") ||
		got["cluster_version"] != 2.0 || first["known_version"] != 3.0 || second["known_version"] != nil {
		t.Errorf("got %s", body)
	}
}

func TestHealth(t *testing.T) {
	n := &node{barrier: api.ErrNoLeader, password: "secret"}
	url := start(t, n)
	expect(t, "GET", url+"/healthz", "", 200, `{"status":"ok"}`)
	for _, tt := range []struct {
		err         error
		leader      string
		self, known bool
		want        string
	}{
		{api.ErrNoLeader, "", false, false, "no leader is known: one is being elected, or a majority of the nodes cannot be reached"},
		{context.DeadlineExceeded, "", false, false, "no leader is known: one is being elected, or a majority of the nodes cannot be reached"},
		{context.DeadlineExceeded, "n1", true, true, "this node is the leader, but a majority of the nodes does not answer"},
		{context.DeadlineExceeded, "n1", false, true, "this node has not caught up with the leader, n1, or the leader cannot reach a majority"},
		{context.DeadlineExceeded, "n2", false, true, "the leader, n2, does not answer"},
		{api.ErrShutdown, "n1", true, true, "node is shutting down"},
	} {
		n.barrier, n.leader, n.self, n.known = tt.err, system.Member{ID: tt.leader}, tt.self, tt.known
		expect(t, "GET", url+"/readyz", "", 503, `{"error":"not ready: `+tt.want+`"}`)
	}
	n.barrier, n.role = &api.NotLeaderError{Leader: system.Member{ID: "n2"}}, api.Diverged
	expect(t, "GET", url+"/readyz", "", 503, `{"error":"not ready: this node's state differs from the others': repair it with RAFT.REBUILD"}`)
	n.known = false
	expect(t, "GET", url+"/readyz", "", 503, `{"error":"not ready: this node's state differs from the others', and `+noLeaderKnown+`"}`)
	n.known = true
	n.role = api.Removed // the leader is known, and lag is not the cause
	expect(t, "GET", url+"/readyz", "", 503, `{"error":"not ready: this node was removed from its cluster; stop it, and use a member"}`)
	n.barrier = nil
	expect(t, "GET", url+"/readyz", "", 200, `{"status":"ready"}`)
	expect(t, "HEAD", url+"/readyz", "", 200, "")
}
