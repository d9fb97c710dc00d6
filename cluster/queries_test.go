package cluster

import (
	"context"
	"errors"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

func TestQueries(t *testing.T) { simulate(t, testQueries) }
func testQueries(t *testing.T) {
	nodes := trio(t)
	byID := map[string]*testNode{}
	for _, n := range nodes {
		byID[n.cfg.NodeID] = n
		n.Queries.Handle("echo", func(_ context.Context, request []byte) ([]byte, error) {
			return append([]byte(n.cfg.NodeID), request...), nil
		})
	}
	asker := nodes[0]
	answers := asker.Queries.AskAll(background(t), "echo", []byte("\nhello"))
	if len(answers) != len(nodes) {
		t.Fatalf("got %d answers, want %d", len(answers), len(nodes))
	}
	for _, a := range answers {
		if want := a.Node + "\nhello"; a.Err != nil || string(a.Body) != want {
			t.Errorf("%s answered %q, %v, want %q", a.Node, a.Body, a.Err, want)
		}
	}
	for _, a := range asker.Queries.AskAll(background(t), "unknown", nil) {
		if !errors.Is(a.Err, api.ErrUnknownTopic) {
			t.Errorf("%s answered an unknown topic with %v", a.Node, a.Err)
		}
	}

	nodes[1].stop(t)
	nodes[2].stop(t)
	eventually(t, "only the surviving node is asked", func() bool {
		for _, a := range asker.Queries.AskLive(background(t), "echo", nil) {
			if self := byID[a.Node] == asker; self && a.Err != nil || !self && !errors.Is(a.Err, api.ErrMemberDown) {
				return false
			}
		}
		return true
	})
}
