package session

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/users"
)

// A node that has not caught up may let a client in without a password,
// because of what it knew last. That client must give the password later, even if the
// node learns of it before it has caught up.
func TestProvisionalLogin(t *testing.T) {
	sh := newShared(t)
	open, reset, given := newSession(sh, Port{}, nil), newSession(sh, Port{}, nil), newSession(sh, Port{}, nil)
	reset.LogIn(sh.Users.Table().Default(), []byte("pw"), "auth")
	reset.ResetUser() // RESET
	given.LogIn(sh.Users.Table().Default(), []byte("pw"), "auth")
	guessed := newSession(sh, Port{}, nil)
	guessed.LogIn(sh.Users.Table().Default(), []byte("guess"), "auth")
	all := map[string]*Session{"open": open, "reset": reset, "given": given}
	sh.Users.Update(system.NewUsers(1, []system.User{{Name: "default", Rules: "on\n>pw\n+@all", Born: 1}}))
	for name, session := range all {
		if !session.RefreshUser() || session.NeedsPassword() {
			t.Errorf("%s: rejected before the node caught up", name)
		}
	}
	local := sh.NewLocal()
	local.idle.Put(newSession(sh, Port{}, nil)) // created before the node caught up
	sh.Users.MarkCaughtUp()
	for name, session := range all {
		if !session.RefreshUser() || session.NeedsPassword() != (name != "given") {
			t.Errorf("%s: needs a password %v", name, session.NeedsPassword())
		}
	}
	if guessed.RefreshUser() {
		t.Error("a login with a wrong password has survived")
	}
	// An HTTP client has already authenticated and keeps its permissions.
	if reply, err := local.Do(t.Context(), users.Default, []byte("DBSIZE")); err != nil || reply.Kind != resp.KindInt {
		t.Errorf("HTTP: %v, %v", reply, err)
	}
}

// BenchmarkPermission measures authorization for different users, and verification
// of right and wrong passwords.
func BenchmarkPermission(b *testing.B) {
	sh := newShared(b)
	args := [][]byte{[]byte("GET"), []byte("user:1234")}
	decl, err := sh.Machine.Lookup(args)
	if err != nil {
		b.Fatal(err)
	}
	for _, tt := range []struct{ name, rules string }{{"default user", "+@all ~* &*"}, {"one pattern", "+@read ~user:*"}} {
		user, err := sh.Users.Commands.NewUser("u").Modify(strings.Fields(tt.rules))
		if err != nil {
			b.Fatal(err)
		}
		session := newSession(sh, Port{}, nil)
		session.LogIn(&users.Account{User: user}, nil, "auth")
		b.Run(tt.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if !session.RefreshUser() || session.Authorize(decl, args) != nil {
					b.Fatal("refused")
				}
			}
		})
	}
	user, _ := sh.Users.Commands.NewUser("u").Modify([]string{"on", ">correct horse battery staple"})
	for _, tt := range []struct {
		name, given string
		user        *acl.User
	}{{"right", "correct horse battery staple", user}, {"right prefix", "correct horse battery stapl_", user}, {"wrong", "wrong_ horse battery staple_", user}, {"unknown user", "correct horse battery staple", nil}} {
		b.Run("password "+tt.name, func(b *testing.B) {
			for b.Loop() {
				tt.user.Matches([]byte(tt.given))
			}
		})
	}
}
