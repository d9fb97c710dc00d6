package server

import (
	"context"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
)

// changedUsers is a node that loads, and whose leader has other users.
type changedUsers struct{ asked func() }

func (changedUsers) Loading() bool         { return true }
func (changedUsers) Scout(context.Context) {}
func (l changedUsers) LeadersUsers() (uint64, bool) {
	l.asked()
	return 1, true
}

// The password was removed while the node was down. So it is in protected mode, and must learn that
// before it lets in another machine.
func TestProtectedModeWhileLoading(t *testing.T) {
	f := newFake(t)
	s := New(Options{NodeID: node1.ID, RequirePass: "secret"}, f, f.machine)
	s.shared.Settings.Protected.Store(true)
	s.ServeWhile(changedUsers{sync.OnceFunc(func() {
		s.shared.Users.Learn(&system.Users{Revision: 1, List: []system.User{{Name: "default", Rules: "on\nnopass"}}})
		s.shared.Users.Settle()
	})})
	if !s.Denies("192.0.2.1:1") {
		t.Error("it is let in")
	}
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}
