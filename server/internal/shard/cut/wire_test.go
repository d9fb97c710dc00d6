package cut

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// loopback passes each call to the registered handler, and records the exchange.
type loopback struct {
	handler api.GroupHandler
	log     strings.Builder
}

func (l *loopback) Handle(_ string, h api.GroupHandler) { l.handler = h }

func (l *loopback) Call(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	response, err := l.handler(ctx, group, request)
	l.log.WriteString(topic + " " + string(request) + " -> [" + string(response) + "]")
	if err != nil {
		l.log.WriteString(" " + err.Error())
	}
	l.log.WriteString("\n")
	return response, err
}

// The bytes in this test are the ones that released binaries send, so they must not change.
func TestWireFormat(t *testing.T) {
	configure := shard.Step{Op: shard.Configure, Map: shard.Initial("id").Map}
	configure.Map.Revision = 1
	configure.Map.Put(shard.Group{Name: "g2", ID: "second"})
	m, ctx, calls := fsm.New(), t.Context(), new(loopback)
	m.Apply(fsm.Position{Index: 1, Term: 1}, &entry.Batch{Version: feature.Newest, Now: 1, Proposals: []entry.Proposal{
		{System: true, Commands: []entry.Command{system.ClusterInit("id"), system.ClusterVersion(feature.Newest)}},
		{System: true, Commands: []entry.Command{system.SettingsSet(system.Value{Name: system.CrossSlot, N: system.CrossSlotRefuse}), configure.Command()}},
	}}, nil)
	barrier := func(context.Context) (int64, error) { return 1, nil }
	l := &Leader{
		Machine: m, Barrier: barrier, CatchUp: barrier, MaxParts: 1,
		Hold: func(context.Context) error { return nil },
		Pace: func(_ context.Context, w io.Writer) io.Writer { return w },
	}
	l.Serve(calls)

	c := &Cut{calls: calls, id: 7, groups: []string{shard.Home}}
	c.alive, c.end = context.WithCancelCause(ctx)
	if _, err := c.attempt(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Prepare(ctx, c.target, false, nil); err != nil {
		t.Fatal(err)
	}
	var part strings.Builder
	if err := c.copyParts(ctx, &part); err != nil || part.Len() == 0 {
		t.Fatalf("copied %d bytes: %v", part.Len(), err)
	}
	c.Close()
	_, _ = calls.Call(ctx, shard.Home, "backup", []byte(`{"Op":"renew","ID":7}`))
	_, _ = calls.Call(ctx, shard.Home, "backup", []byte(`{`))

	const want = `backup {"Op":"open","ID":7} -> ["active"]
backup {"Op":"mark","ID":7} -> []
backup {"Op":"verify","ID":7} -> [{"Cluster":"id","Index":1,"Fence":1,"Wall":1,"Held":[{"Slots":{"First":0,"Last":16383},"Group":"home"}],"Given":null,"Sealed":null}]
backup {"Op":"count","ID":7,"Slots":[{"Slots":{"First":0,"Last":16383},"Group":"home"}],"For":"oldest","Fence":1} -> [{"Keys":0,"TimedHashes":0,"RefStreams":0,"EdgeStreams":0,"UsersWithheld":false,"Dropped":null}]
backup {"Op":"read","ID":7} -> [(the part)]
backup {"Op":"close","ID":7} -> []
backup {"Op":"renew","ID":7} -> [] its leader changed during the backup, or lost contact with this node
backup { -> [] malformed request: unexpected end of JSON input
`
	if got := strings.Replace(calls.log.String(), part.String(), "(the part)", 1); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
