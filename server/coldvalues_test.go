package server

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// otherMember is a cluster in which one other member gives the stored answer to every query.
type otherMember struct {
	api.Queries
	answer atomic.Pointer[api.Answer]
}

func (m *otherMember) AskLive(context.Context, string, []byte) []api.Answer {
	return []api.Answer{{Node: "node1", Body: []byte("false")}, *m.answer.Load()}
}

func TestColdValuesStayOnWhileAMemberMayHaveTiering(t *testing.T) {
	simulate(t, func(t *testing.T) {
		other := new(otherMember)
		other.answer.Store(&api.Answer{Body: []byte("false")})
		s := &sourceGroup{testServer: startTestServer(t, func(s *Server) { s.shared.Queries = other })}
		s.commit(system.ClusterInit("test"), system.ClusterVersion(feature.ColdValuesOff-1), system.SettingsSet(system.Value{Name: system.ColdValues, N: 1}))
		want := func(when string, n int64) {
			t.Helper()
			if time.Sleep(time.Minute); s.fake.machine.Setting(system.ColdValues) != n {
				t.Fatalf("%s: the setting is not %d", when, n)
			}
		}
		want("before the upgrade", 1)
		other.answer.Store(&api.Answer{Body: []byte("true")})
		s.commit(system.ClusterVersion(feature.ColdValuesOff))
		want("a member has tiering", 1)
		for _, err := range []error{api.ErrMemberDown, api.ErrUnknownTopic, context.DeadlineExceeded} {
			other.answer.Store(&api.Answer{Err: err})
			want(err.Error(), 1)
		}
		other.answer.Store(&api.Answer{Body: []byte("false")})
		want("no member has tiering", 0)
	})
}
