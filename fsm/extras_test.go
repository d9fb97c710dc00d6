package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestExtrasHaveUsersOnlyIfAsked(t *testing.T) {
	m := New()
	state, _ := system.NewState("id", feature.Newest, nil, nil)
	state, err := rdbfile.Extras{Users: []system.User{{Name: "u", Rules: "on"}}}.ApplyTo(state)
	if err != nil {
		t.Fatal(err)
	}
	m.replies.Fence(90)
	m.publish(Position{Index: 7, Term: 1}, 0, state)
	snap := m.Snapshot()
	defer snap.Release()
	if e := snap.Extras(true); len(e.Users) != 1 || e.UsersWithheld || e.Fence != 90 {
		t.Errorf("with users: %+v", e)
	}
	if e := snap.Extras(false); len(e.Users) != 0 || !e.UsersWithheld {
		t.Errorf("without users: %+v", e)
	}
}
