package home

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/server/users"
)

// recordingGroups records each call, and answers it with null.
type recordingGroups struct {
	fakeGroups
	calls []string
}

func (g *recordingGroups) Call(_ context.Context, group, topic string, request []byte) ([]byte, error) {
	g.calls = append(g.calls, group+" "+topic+" "+string(request))
	return []byte("null"), nil
}

func (g *recordingGroups) CallWrite(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	return g.Call(ctx, group, topic, request)
}

// The bytes in this test are the ones that released binaries send, so they must not change.
func TestWireFormat(t *testing.T) {
	ctx, g := t.Context(), &recordingGroups{fakeGroups: fakeGroups{handlers: map[string]api.GroupHandler{}}}
	l := New(Config{
		Groups: g, Replica: g, Machine: enrolledMachine(), Users: users.New(users.Options{Logger: slog.New(slog.DiscardHandler)}),
		Settle:  func(context.Context) error { return nil },
		Leads:   func() bool { return true },
		Submit:  func([][]byte) ([]byte, error) { return []byte("+OK\r\n"), nil },
		Execute: func(context.Context, api.Caller, [][]byte) ([]byte, error) { return []byte("-ERR\r\n"), nil },
	})
	for _, tt := range []struct {
		call func()
		want string
	}{
		{func() { _, _ = l.Change(ctx, Change{Args: [][]byte{[]byte("PING")}}) }, `home common.run {"Args":["UElORw=="]}`},
		{func() { _ = l.Sync(ctx) }, `g2 common.sync {"Revision":0}`},
		{func() { _ = l.Borrow(ctx, 7) }, `g2 session.borrow {"ID":7,"Left":9223372036854775807}`},
		{func() { _, _ = l.report(ctx, []replycache.Use{{ID: 7}}) }, `home session.lend [{"ID":7}]`},
		{func() { _, _ = l.nextPatch(ctx) }, `home common.users {"Term":1,"Common":0,"Users":0}; home common.diff {"Term":1,"Entries":null,"Indexes":true}`},
	} {
		g.calls = nil
		if tt.call(); strings.Join(g.calls, "; ") != tt.want {
			t.Errorf("sent %#q, want %#q", strings.Join(g.calls, "; "), tt.want)
		}
	}
	for _, tt := range []struct{ topic, request, want string }{
		{"common.run", `{"Args":["UElORw=="]}`, `"LUVSUg0K"`},
		{"common.run", `{}`, `error: no command`},
		{"common.revision", `{"Group":"g2","ID":"second","Revision":0}`, `0`},
		{"common.users", `{}`, `null`},
		{"session.borrow", `{"ID":7}`, `false`},
		{"common.sync", `{`, `error: malformed request: unexpected end of JSON input`},
	} {
		got, err := g.handlers[tt.topic](ctx, "g2", []byte(tt.request))
		if err != nil {
			got = []byte("error: " + err.Error())
		}
		if string(got) != tt.want {
			t.Errorf("%s %s: got %#q, want %#q", tt.topic, tt.request, got, tt.want)
		}
	}
}
