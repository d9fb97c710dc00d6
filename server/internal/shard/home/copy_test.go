package home

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/users"
)

// fakeGroups routes calls to the leader of g2, and imitates a home group that has no changes.
type fakeGroups struct {
	api.Groups
	Replica
	handlers map[string]api.GroupHandler
	homeDown bool
}

func (*fakeGroups) ReadBarrier(context.Context) (int64, error) { return 0, nil }

func (f *fakeGroups) Handle(topic string, h api.GroupHandler) { f.handlers[topic] = h }

func (f *fakeGroups) Call(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	switch {
	case group != shard.Home:
		response, err := f.handlers[topic](ctx, group, request)
		if err != nil {
			return nil, &api.RefusedError{Reason: err.Error()}
		}
		return response, nil
	case f.homeDown:
		return nil, api.ErrNoLeader
	case topic == topicRevision.Name:
		return []byte("0"), nil
	}
	return []byte("{}"), nil
}

func enrolledMachine() *fsm.Machine {
	await, enroll := shard.Step{Op: shard.Await, Name: "g2"}, shard.Step{Op: shard.Enroll, Map: shard.Initial("first").Map}
	enroll.Map.Revision = 1
	enroll.Map.Put(shard.Group{Name: "g2", ID: "second"})
	commands := []entry.Command{system.ClusterInit("second"), system.ClusterVersion(feature.Newest), await.Command(), enroll.Command()}
	m := fsm.New()
	m.Apply(fsm.Position{Index: 1, Term: 1}, &entry.Batch{Version: feature.Newest, Now: 1, Proposals: []entry.Proposal{{System: true, Commands: commands}}}, nil)
	return m
}

func TestFollowerDoesNotWaitForAKnownOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeGroups{handlers: map[string]api.GroupHandler{}}
		link := func(leads bool) *Link {
			return New(Config{
				Groups: f, Replica: f, Machine: enrolledMachine(), Users: users.New(users.Options{Logger: slog.New(slog.DiscardHandler)}),
				Leads: func() bool { return leads }, OnPoll: func(time.Time, error) {},
			})
		}
		follower, leader := link(false), link(true) // the leader's handlers replace the follower's
		for _, step := range []struct {
			name                   string
			down, polled, wantWait bool
		}{
			{"before the leader has noticed", true, false, true},
			{"after a failed poll", true, true, false},
			{"after the outage", false, true, false},
		} {
			if f.homeDown = step.down; step.polled {
				_ = leader.refresh(t.Context()) // TrySync shows the result
			}
			began := time.Now()
			if err := follower.TrySync(t.Context()); (err != nil) != step.down || (time.Since(began) > 0) != step.wantWait {
				t.Errorf("%s: got %v after %s, want an error: %v, a wait: %v", step.name, err, time.Since(began), step.down, step.wantWait)
			}
		}
	})
}
