package session

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

// pushRecorder is a RESP3 connection.
type pushRecorder struct{ strings.Builder }

func (r *pushRecorder) Push(message []byte)                { r.Write(message) }
func (*pushRecorder) ID() int64                            { return 1 }
func (*pushRecorder) AwaitPushes()                         {}
func (*pushRecorder) PushProto() int                       { return 3 }
func (*pushRecorder) Permissions() *permission.Permissions { return nil }
func (*pushRecorder) Subscribed() bool                     { return false }
func (*pushRecorder) FollowReply()                         {}

func TestNotifyOfMoves(t *testing.T) {
	move := shard.Move{Slots: shard.Range{First: 12000, Last: 12255}, Target: "g2", Epoch: 1} // has foo, but not bar
	inPhase := func(p shard.Phase) *shard.State {
		s := shard.Initial("id")
		s.Out = &shard.Outgoing{Move: move, Phase: p}
		return s
	}
	ownedBy := func(group string, epoch uint64) *shard.State {
		s := shard.Initial("id")
		s.Owners = s.Owners.Set(shard.Span{Slots: move.Slots, Assignment: shard.Assignment{Group: group, Epoch: epoch}})
		return s
	}
	const flush, drop = ">2\r\n$10\r\ninvalidate\r\n_\r\n", ">3\r\n$12\r\nsunsubscribe\r\n$3\r\nfoo\r\n:1\r\n"
	for _, c := range []struct {
		name          string
		before, after *shard.State
		want          string
	}{
		{"second group", nil, shard.Initial("id"), ""},
		{"freeze", inPhase(shard.Copying), inPhase(shard.Freezing), ""},
		{"give", inPhase(shard.Freezing), inPhase(shard.Given), flush},
		{"done", inPhase(shard.Given), ownedBy("g2", 1), drop},
		{"take", ownedBy("g2", 1), ownedBy(shard.Home, 2), ""},
		{"snapshot after the move", nil, ownedBy("g2", 1), flush + drop},
		{"snapshot after the slots came back", shard.Initial("id"), ownedBy(shard.Home, 2), flush},
	} {
		synctest.Test(t, func(t *testing.T) {
			sh := &Shared{Tracking: tracking.New(tracking.Options{
				Listen:  func(func([]fsm.Event)) func() { return func() {} },
				Barrier: func(context.Context) error { return nil },
				MaxKeys: func() int64 { return 0 },
			})}
			sh.Tracking.FlushAll() // must not reach later clients
			var cache, messages pushRecorder
			defer sh.Tracking.Leave(sh.Tracking.Enable(nil, &cache, tracking.Mode{}))
			var subscriber pubsub.Client
			subscriber.Init(2, &messages)
			subscriber.Proto.Store(3)
			sh.PubSub.Subscribe(&subscriber, pubsub.Shard, []byte("foo"), nil)
			sh.PubSub.Subscribe(&subscriber, pubsub.Shard, []byte("bar"), nil)
			sh.notifyOfMoves(c.before, c.after)
			synctest.Wait()
			if got := cache.String() + messages.String(); got != c.want {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
		})
	}
}
