package inspect

import (
	"context"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// fakeQueries records the handlers and the last request, and answers with null.
type fakeQueries struct {
	api.Queries
	handlers map[string]api.QueryHandler
	sent     string
}

func (q *fakeQueries) Handle(topic string, h api.QueryHandler) { q.handlers[topic] = h }

func (q *fakeQueries) Ask(_ context.Context, node, topic string, request []byte) api.Answer {
	q.sent = topic + " " + string(request)
	return api.Answer{Node: node, Body: []byte("null")}
}

func (q *fakeQueries) AskLive(ctx context.Context, topic string, request []byte) []api.Answer {
	return []api.Answer{q.Ask(ctx, "n2", topic, request)}
}

// fakeGroups passes the calls between groups to a fakeQueries.
type fakeGroups struct {
	api.Groups
	q *fakeQueries
}

func (g fakeGroups) Handle(topic string, h api.GroupHandler) {
	g.q.Handle(topic, func(ctx context.Context, request []byte) ([]byte, error) { return h(ctx, "g2", request) })
}

func (g fakeGroups) Call(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	return g.q.Ask(ctx, group, topic, request).Body, nil
}

func (fakeGroups) List(context.Context) []api.GroupStatus {
	return []api.GroupStatus{{Name: shard.Home, Status: shard.Active}}
}

// The bytes in this test are the ones that released binaries send, so they must not change.
func TestWireFormat(t *testing.T) {
	ctx, q := t.Context(), &fakeQueries{handlers: map[string]api.QueryHandler{}}
	in := New(Config{
		Queries: q, Groups: fakeGroups{q: q}, Cluster: distantCluster{},
		Sharding: func() diagnosis.Sharding { return diagnosis.Sharding{Group: "g2", GroupStatus: shard.Active} },
		Archive:  func() (c diagnosis.ArchiveCheck) { return c },
	})
	for want, call := range map[string]func(){
		"inspect.history 5":  func() { in.History(ctx, 5) },
		"inspect.hotkeys {}": func() { in.HotKeys(ctx) },
		"inspect.events {}":  func() { in.Events(ctx) },
		"inspect.slow {}":    func() { in.Slow(ctx) },
		"inspect.archive ":   func() { in.homeArchive() },
		"inspect.health ":    func() { in.listGroups() },
		"inspect.report {}":  func() { _, _ = q.handlers["inspect.report"](ctx, []byte(`{"relay":"n2"}`)) },
	} {
		if call(); q.sent != want {
			t.Errorf("sent %#q, want %#q", q.sent, want)
		}
	}
	for _, tt := range []struct{ topic, request, want string }{
		{"inspect.history", `5`, `[]`},
		{"inspect.report", `{"relay":"n2"}`, `{"node":null,"hot":{"per_second":0,"keys":null}}`},
		{"inspect.archive", ``, `{}`},
		{"inspect.slow", `{`, `error: unexpected end of JSON input`},
	} {
		got, err := q.handlers[tt.topic](ctx, []byte(tt.request))
		if err != nil {
			got = []byte("error: " + err.Error())
		}
		if string(got) != tt.want {
			t.Errorf("%s %s: got %#q, want %#q", tt.topic, tt.request, got, tt.want)
		}
	}
}
