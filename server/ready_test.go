package server

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/httpapi"
	"github.com/raftkv/raftkv/server/users"
)

// caughtUpCluster passes every check that /readyz makes of the cluster.
type caughtUpCluster struct{ httpapi.Cluster }

func (caughtUpCluster) FollowerBarrier(context.Context) (int64, error) { return 0, nil }
func (caughtUpCluster) SlowEntry() api.SlowEntry                       { return api.SlowEntry{} }
func (caughtUpCluster) HungColdIO() time.Duration                      { return 0 }
func (caughtUpCluster) CommitsStalled() bool                           { return false }

// A learner that is ready may have to be promoted at once, and needs its cluster's users for that. Here its leader is
// lost after the barrier of /readyz, and before the barrier that confirms the users.
func TestNotReadyWithoutUsers(t *testing.T) {
	s := newTestServer(t)
	handler := httpapi.New(httpapi.Options{
		Cluster: caughtUpCluster{}, CheckStanding: s.CheckStanding, Users: s.Server,
		Denies: func(string) bool { return false }, Logger: slog.New(slog.DiscardHandler),
	})
	ready := func() *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		return w
	}
	s.shared.Users.Await(t.Context())
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	s.shared.Users.SetMembership(api.IsJoining)
	if w := ready(); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "lacks its cluster's users") {
		t.Errorf("without users: got %d %s, want 503 and the reason", w.Code, w.Body)
	}
	s.fake.set(func(f *fake) { f.barrierErr = nil })
	if w, standing := ready(), s.shared.Users.Table().Standing(); w.Code != http.StatusOK || standing != users.Serving {
		t.Errorf("with a leader: got %d %s and standing %d, want 200 from a serving node", w.Code, w.Body, standing)
	}
}
