package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

// echoPromoter refuses each step with a text that shows its arguments.
type echoPromoter struct{}

func (echoPromoter) State(_ context.Context, probe bool) api.PromotionState {
	return api.PromotionState{HasLeader: probe}
}

func (echoPromoter) Prepare(attempt, id string, without []string) error {
	return api.Refusef("prepare %s %s %v", attempt, id, without)
}
func (echoPromoter) Rejoin(cluster, seed string) error {
	return api.Refusef("rejoin %s %s", cluster, seed)
}
func (echoPromoter) Demote(_ context.Context, id string) error { return api.Refusef("demote %s", id) }
func (echoPromoter) Forget(_ context.Context, id string) error { return api.Refusef("forget %s", id) }

func (echoPromoter) Commit(_ context.Context, r api.PromoteRequest) error {
	return api.Refusef("commit %s by %s", r.Attempt, r.User)
}

func TestPromotionCommands(t *testing.T) {
	c := newTestServer(t, func(o *Options) { o.Promoter = echoPromoter{} }).dial()
	for _, tt := range [][2]string{
		{"RAFT.DEMOTE n2", "demote n2"},
		{"RAFT.PROMOTE PREPARE a n4", "prepare a n4 []"},
		{"RAFT.PROMOTE PREPARE a n4 n5 n6", "prepare a n4 [n5 n6]"},
		{`RAFT.PROMOTE COMMIT '{"Attempt":"a","User":"forged"}'`, "commit a by default"},
		{"RAFT.PROMOTE COMMIT {", "the request must be JSON of at most 64 KiB; use raftkv promote"},
		{"RAFT.PROMOTE REJOIN c h:1", "rejoin c h:1"},
		{"RAFT.PROMOTE FORGET n1", "forget n1"},
		{"RAFT.PROMOTE GROUPS g2 nowhere", "'nowhere' is not a Raft address; use host:port"},
		{"RAFT.PROMOTE GROUPS NOW g2 h:1", "syntax error"},
		{"RAFT.PROMOTE GROUPS FORCE g2 h:1", "this server is not part of a cluster"},
		{"RAFT.PROMOTE STATE NOW", "syntax error"},
	} {
		c.roundTrip(tt[0]+"\r\n", fmt.Sprintf("-ERR %s\r\n", tt[1]))
	}
	c.send("RAFT.PROMOTE STATE PROBE\r\n")
	c.readUntil(`"HasLeader":true}` + "\r\n")
}
