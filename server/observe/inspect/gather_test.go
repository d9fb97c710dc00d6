package inspect

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

// distantCluster has one peer, n2, which answers after a round trip.
type distantCluster struct {
	Cluster
	roundTrip time.Duration
}

func (c distantCluster) Local() (l api.Local) {
	l.Timings.Peers = []api.PeerTimings{{ID: "n2", RoundTrip: api.Timing{Recent: api.Recent{Median: c.roundTrip}}}}
	return l
}

func (c distantCluster) Status(ctx context.Context) (st api.Status) {
	st.NodeID, st.Nodes = "n1", []api.MemberStatus{{Reachable: sleep.For(ctx, c.roundTrip)}}
	st.Nodes[0].ID = "n2"
	return st
}

// distantQueries passes each query to this node's own handler, as if n2 had the same one.
type distantQueries struct {
	*fakeQueries
	roundTrip time.Duration
}

func (q distantQueries) AskAll(ctx context.Context, topic string, request []byte) []api.Answer {
	body, err := q.handlers[topic](context.Background(), request)
	if !sleep.For(ctx, q.roundTrip) {
		body, err = nil, ctx.Err()
	}
	return []api.Answer{{Node: "n2", Body: body, Err: err}}
}

func TestDistantMemberIsUp(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 300 * time.Millisecond, api.ResponseTimeout} {
		synctest.Test(t, func(t *testing.T) {
			in := New(Config{
				NodeID: "n1", Cluster: distantCluster{roundTrip: roundTrip}, Hot: new(topkeys.Hot),
				Queries:  distantQueries{&fakeQueries{handlers: map[string]api.QueryHandler{}}, roundTrip},
				Sharding: func() (s diagnosis.Sharding) { return s },
				Counters: func() (c Counters) { return c },
				Describe: func(*diagnosis.Node) {},
			})
			if m := in.gather().Members[0]; !m.Up || m.Node == nil || m.Node.Links["n2"].Error != "" {
				t.Errorf("with a round trip of %v, got %+v, want a member that is up and reaches its peers", roundTrip, m)
			}
		})
	}
}
