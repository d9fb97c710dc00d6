package httpapi

import "testing"

// A read barrier succeeds on heartbeats alone.
func TestNotReadyWhileCommitsStall(t *testing.T) {
	url := start(t, &node{stalled: true})
	expect(t, "GET", url+"/readyz", "", 503, `{"error":"not ready: the leader cannot commit: a majority of the voters stores none of its entries"}`)
}

func TestReadyNodeWithoutVote(t *testing.T) {
	url := start(t, &node{})
	expect(t, "GET", url+"/readyz", "", 200, `{"status":"ready"}`)
	expect(t, "GET", url+"/readyz?voter", "", 503, `{"error":"not ready: this node has no vote…`)
}
