package session

import (
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/users"
)

// A Preparation runs once for an authorized command, and its error is the reply.
func TestPreparation(t *testing.T) {
	const refusal resp.Error = "ERR not now"
	for _, tt := range []struct {
		name     string
		before   error
		password bool
		want     string
		calls    int
	}{
		{"passes", nil, false, "*0\r\n", 1},
		{"refuses", refusal, false, "-ERR not now\r\n", 1},
		{"not logged in", nil, true, "-" + string(resp.ErrNoAuth) + "\r\n", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sh, calls := newShared(t), 0
			sh.Machine.Apply(fsm.Position{Index: 1, Term: 1}, &entry.Batch{Version: feature.Newest, Now: 1}, nil)
			if tt.password {
				sh.Users = users.New(users.Options{Commands: sh.Catalog.All, Password: "secret", Logger: sh.Log})
				sh.Init(sh.Replicator)
			}
			sh.Users.MarkCaughtUp()
			sh.Prepare([]Preparation{{Name: "FT._LIST", Before: func(*Session, *spec.Command, [][]byte) error {
				calls++
				return tt.before
			}}})
			s := newSession(sh, Port{}, nil)
			defer s.cancel()
			got, err := s.capture(t.Context(), func() { s.dispatch([][]byte{[]byte("FT._LIST")}) })
			if string(got) != tt.want || err != nil || calls != tt.calls {
				t.Errorf("got %q, %v after %d calls; want %q after %d", got, err, calls, tt.want, tt.calls)
			}
		})
	}
}
