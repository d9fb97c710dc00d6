package users

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
)

// A configured password must not work again after the cluster has replaced it, even while the node
// cannot tell whether it has.
func TestDefinedUserYieldsToTheLog(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users.json")
	if err := os.WriteFile(file, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	u := New(Options{File: file, Logger: slog.New(slog.DiscardHandler)})
	app, _ := u.Commands.NewUser("app").Modify([]string{"on", ">configured"})
	if err := u.Define(app, Directive); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name string
		do   func()
		want bool
	}{
		{"with an unreadable users file", func() {}, false},
		{"after catching up", u.MarkCaughtUp, true},
		{"with a record in the log", func() {
			u.Update(system.NewUsers(1, []system.User{{Name: "app", Rules: "off", Born: 1}}))
		}, false},
	} {
		step.do()
		if _, got := u.Table().Login([]byte("app"), []byte("configured")); got != step.want {
			t.Errorf("%s: login succeeds: %v, want %v", step.name, got, step.want)
		}
	}
}
