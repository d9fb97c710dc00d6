package server

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/users"
)

const (
	noKey = "-" + string(errNoKeyPerm) + "\r\n"
	ok    = "+OK\r\n"
)

// accepts reports whether HTTP authentication succeeds.
func (s *Server) accepts(user, password string) bool {
	_, err := s.Authenticate("192.0.2.1:1", system.Login{User: user, Password: password})
	return err == nil
}

func noCommand(user, name string) string {
	return "-NOPERM User " + user + " has no permissions to run the '" + name + "' command\r\n"
}

// Commands before AUTH run as the first user, and commands after it as the second.
func TestPipelineOfTwoUsers(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip(inline("ACL SETUSER a on nopass +@all ~a* &*", "ACL SETUSER b on nopass +@all ~b* &*"), ok+ok)
	c.roundTrip(inline("AUTH a x", "SET a 1", "SET b 1", "GET a", "AUTH b x", "SET b 2", "GET a", "GET b", "HELLO 2 AUTH a x", "GET b", "GET a", "RESET", "GET b"),
		ok+ok+noKey+"$1\r\n1\r\n"+ok+ok+noKey+"$1\r\n2\r\n"+hello2+noKey+"$1\r\n1\r\n+RESET\r\n$1\r\n2\r\n")
}

// Deleting a user closes its connections, but the deleting client still gets its reply.
func TestDeleteUser(t *testing.T) {
	s := newTestServer(t)
	admin, idle, busy, self := s.dial(), s.dial(), s.dial(), s.dial()
	admin.roundTrip(inline("ACL SETUSER gone on nopass +@all ~* &*"), ok)
	for _, c := range []*client{idle, busy, self} {
		c.roundTrip("AUTH gone x\r\n", ok)
	}
	busy.send("WAIT 5 0\r\n")
	until(t, "the wait", func() bool { return strings.Contains(localDo(t, s, "INFO", "clients"), "blocked_clients:1\r\n") })
	self.send(inline("SET k v", "ACL DELUSER gone nobody gone", "SET k w"))
	self.expect(ok + ":1\r\n")
	for _, c := range []*client{self, idle, busy} {
		c.expectEOF()
	}
	admin.roundTrip(inline("GET k", "AUTH gone x", "ACL USERS"), "$1\r\nv\r\n-"+string(resp.ErrWrongPass)+"\r\n*1\r\n$7\r\ndefault\r\n")
	// A user recreated under the same name is a different user, however quickly that happens.
	old := s.dial()
	admin.roundTrip(inline("ACL SETUSER gone on nopass +@all"), ok)
	old.roundTrip("AUTH gone x\r\n", ok)
	admin.roundTrip(inline("MULTI", "ACL DELUSER gone", "ACL SETUSER gone on nopass +@all", "EXEC"), ok+"+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n"+ok)
	old.expectEOF()
}

// A client stays connected if its user was created just after the server loaded the user table.
func TestUserCreatedConcurrently(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip(inline("ACL SETUSER u on nopass +@all", "AUTH u x"), ok+ok)
	s.shared.EnforceUsers()
	c.roundTrip("ACL WHOAMI\r\n", "$1\r\nu\r\n")
}

func TestKillUser(t *testing.T) {
	s := newTestServer(t)
	admin, one, two := s.dial(), s.dial(), s.dial()
	admin.roundTrip("ACL SETUSER u on nopass +@all\r\n", ok)
	one.roundTrip("AUTH u x\r\n", ok)
	two.roundTrip("AUTH u x\r\n", ok)
	if list := localDo(t, s, "CLIENT", "LIST"); strings.Count(list, " user=u ") != 2 || strings.Count(list, " user=default ") != 1 {
		t.Error(list)
	}
	admin.roundTrip(inline("CLIENT KILL USER nobody", "CLIENT KILL USER u"), "-ERR No such user 'nobody'\r\n:2\r\n")
	one.expectEOF()
	two.expectEOF()
}

// A follower forwards ACL changes to the leader.
func TestUsersOnFollower(t *testing.T) {
	here, leader := follower(t)
	c := here.dial()
	c.roundTrip("ACL SETUSER u on >pw +get ~*\r\n", ok)
	if got := leader.fake.takeSizes(); len(got) != 1 || len(here.fake.takeSizes()) != 0 {
		t.Errorf("the leader got %v", got)
	}
	d := leader.dial()
	d.send(inline("AUTH u pw", "GET k", "DEL k"))
	d.expect(ok + "$-1\r\n" + noCommand("u", "del"))
	// Other internal commands must not be accepted this way.
	for _, words := range [][]string{{"CLUSTER-INIT", "x"}, {"MEMBER-LEFT", "node1"}, {"USERS-SET", "1"}, {"USERS-SET", "1", "x"}, {"ACL", "LIST"}} {
		var args [][]byte
		for _, w := range words {
			args = append(args, []byte(w))
		}
		if reply, err := leader.RunForwarded(t.Context(), api.Caller{Proto: 2}, args); err != nil || !strings.HasPrefix(string(reply), "-ERR ") {
			t.Errorf("%v: %q, %v", words, reply, err)
		}
	}
}

// isolatedAfterForward is a follower that loses its leader right after a successful Forward.
type isolatedAfterForward struct{ *fake }

func (l isolatedAfterForward) Forward(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	defer l.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	return l.fake.Forward(ctx, c, args)
}

// If the change committed but the follower cannot catch up, the follower must not report that it
// failed.
func TestChangeNotSeenHere(t *testing.T) {
	here, leader := follower(t)
	here.setReplicator(isolatedAfterForward{here.fake})
	here.dial().roundTrip("ACL SETUSER u on >pw\r\n", "-"+string(resp.ErrUnknown)+"\r\n")
	if !leader.accepts("u", "pw") {
		t.Error("the leader did not apply the change")
	}
}

// behind is a follower that learns of ACL changes only through a barrier.
type behind struct {
	*fake
	learn func()
}

func (b behind) FollowerBarrier(ctx context.Context) (int64, error) {
	b.learn()
	return b.fake.FollowerBarrier(ctx)
}

// A lagging follower must not honor a permission that the leader has revoked.
func TestFollowerBehind(t *testing.T) {
	for _, tt := range []struct {
		name, rules, in, want string
	}{
		{"a read", "-get", "GET k", noCommand("u", "get")},
		{"a key", "resetkeys", "GET k", noKey},
		{"a read without keys", "-dbsize", "DBSIZE", noCommand("u", "dbsize")},
		{"what is left", "-dbsize", "GET k", "$-1\r\n"},
		{"a forwarded write", "-flushall", "FLUSHALL", noCommand("u", "flushall")},
		{"a transaction", "-get", "EXEC", "-EXECABORT Transaction discarded because of: " + changedRules + "no permission to execute the command or subcommand\r\n"},
		{"a transaction that makes it the user's", "-get", "EXEC", "-EXECABORT Transaction discarded because of: " + changedRules + "no permission to execute the command or subcommand\r\n"},
		{"a change of users", "-acl", "ACL SETUSER evil on nopass +@all", noCommand("u", "acl|setuser")},
		{"a deletion of users", "-acl|deluser", "ACL DELUSER nobody", noCommand("u", "acl|deluser")},
		{"the password", "-config|set", "CONFIG SET requirepass evil", noCommand("u", "config|set")},
		{"a change of members", "-raft.leave", "RAFT.LEAVE node1", noCommand("u", "raft.leave")},
		{"a token", "-raft.token|create", "RAFT.TOKEN CREATE", noCommand("u", "raft.token|create")},
		{"the user", "", "GET k", ""}, // disconnected, possibly after NOAUTH
	} {
		t.Run(tt.name, func(t *testing.T) {
			here, leader := follower(t)
			set := func(rules ...string) {
				user, err := here.shared.Users.Commands.NewUser("u").Modify(rules)
				if err != nil {
					t.Fatal(err)
				}
				change := system.UserChange{Name: "u", Rules: strings.Join(user.Rules(), "\n")}
				if tt.rules == "" && len(rules) > 5 {
					change.Rules = ""
				}
				p := api.Proposal{Proto: 2}
				p.System, p.Commands = true, []api.Command{system.UsersSet(here.shared.Users.Revision(), change)}
				done := make(chan string, 1)
				p.Done = func(reply []byte, err error) { done <- fmt.Sprint(string(reply), err) }
				here.fake.set(func(f *fake) { f.self = true })
				here.fake.Submit([]api.Proposal{p})
				if got := <-done; got != ok+"<nil>" {
					t.Fatal(got)
				}
				here.fake.set(func(f *fake) { f.self = false })
			}
			all := []string{"on", "nopass", "+@all", "~*", "&*"}
			set(all...)
			var once sync.Once
			armed := false
			here.setReplicator(behind{here.fake, func() {
				if armed {
					once.Do(func() { set(append(all, tt.rules)...) })
				}
			}})
			c := here.dial()
			switch {
			case strings.Contains(tt.name, "makes it"):
				c.roundTrip(inline("READONLY"), ok)
				c.send(inline("MULTI", "AUTH u x", "GET k"))
				c.expect(ok + "+QUEUED\r\n+QUEUED\r\n")
			case tt.in == "EXEC":
				c.roundTrip(inline("AUTH u x", "READONLY"), ok+ok)
				c.send(inline("MULTI", "GET k"))
				c.expect(ok + "+QUEUED\r\n")
			default:
				c.roundTrip(inline("AUTH u x", "READONLY"), ok+ok)
			}
			armed = true
			c.send(inline(tt.in))
			if tt.rules == "" {
				if got, _ := c.reader().ReadAll(); len(got) > 0 && got != "-"+string(resp.ErrNoAuth)+"\r\n" {
					t.Errorf("got %q", got)
				}
			}
			c.expect(tt.want)
			if got := leader.fake.takeSizes(); len(got) != 0 {
				t.Errorf("the leader did %v", got)
			}
		})
	}
}

// freshLeader is a new leader that applies earlier acknowledged changes only during a barrier.
type freshLeader struct {
	*fake
	settled *atomic.Bool
	err     *atomic.Pointer[error]
	learn   func()
}

func (f freshLeader) Settled() bool { return f.settled.Load() }

func (f freshLeader) ReadBarrier(ctx context.Context) (int64, error) {
	if err := f.err.Load(); err != nil {
		return 0, *err
	}
	if !f.settled.Swap(true) {
		f.learn()
	}
	return f.fake.ReadBarrier(ctx)
}

// FollowerBarrier equals ReadBarrier on the leader.
func (f freshLeader) FollowerBarrier(ctx context.Context) (int64, error) { return f.ReadBarrier(ctx) }

// newLeader returns a freshLeader that has not yet applied the revocation of GET, DEL and DEBUG
// from a user.
func newLeader(t *testing.T) (*testServer, freshLeader) {
	t.Helper()
	s := newTestServer(t, allowDebug)
	rep := freshLeader{fake: s.fake, settled: new(atomic.Bool), err: new(atomic.Pointer[error])}
	rep.settled.Store(true)
	s.dial().roundTrip(inline("ACL SETUSER u on nopass +@all ~*"), ok)
	at := s.shared.Users.Revision()
	user, err := s.shared.Users.Commands.NewUser("u").Modify([]string{"on", "nopass", "+@all", "-get", "-del", "-debug", "~*"})
	if err != nil {
		t.Fatal(err)
	}
	rep.learn = func() {
		p := api.Proposal{Proto: 2}
		change := system.UserChange{Name: "u", Rules: strings.Join(user.Rules(), "\n")}
		p.System, p.Commands = true, []api.Command{system.UsersSet(at, change)}
		done := make(chan string, 1)
		p.Done = func(reply []byte, err error) { done <- fmt.Sprint(string(reply), err) }
		s.fake.Submit([]api.Proposal{p})
		if got := <-done; got != ok+"<nil>" {
			t.Error(got)
		}
	}
	s.setReplicator(rep)
	return s, rep
}

// DEBUG POPULATE writes nothing for a user who has lost DEBUG.
func TestNewLeaderPopulates(t *testing.T) {
	s, rep := newLeader(t)
	c := s.dial()
	c.roundTrip(inline("AUTH u x", "DEBUG POPULATE 1 a"), ok+ok)
	rep.settled.Store(false)
	c.roundTrip(inline("DEBUG POPULATE 1 b", "EXISTS a:0 b:0"), noCommand("u", "debug")+":1\r\n")
}

// A new leader that has not yet applied a revocation must not run the user's writes, or the
// commands batched with them.
func TestNewLeader(t *testing.T) {
	s, rep := newLeader(t)
	c := s.dial()
	c.roundTrip(inline("AUTH u x", "SET k old"), ok+ok)
	rep.settled.Store(false)
	lost := error(api.ErrNoLeader)
	rep.err.Store(&lost)
	c.roundTrip(inline("SET k never"), "-"+string(resp.ErrClusterDown)+"\r\n")
	rep.err.Store(nil)
	c.roundTrip(inline("SET k new", "GET k", "STRLEN k", "DEL k", "PING"),
		ok+noCommand("u", "get")+":3\r\n"+noCommand("u", "del")+"+PONG\r\n")

	s, rep = newLeader(t)
	c = s.dial()
	c.roundTrip(inline("AUTH u x", "SET k old"), ok+ok)
	c.send(inline("MULTI", "SET k new", "DEL k"))
	c.expect(ok + "+QUEUED\r\n+QUEUED\r\n")
	rep.settled.Store(false)
	c.roundTrip(inline("EXEC", "STRLEN k"), "-EXECABORT Transaction discarded because of: "+changedRules+"no permission to execute the command or subcommand\r\n:3\r\n")
	if got := localDo(t, s, "GET", "k"); got != "$3\r\nold\r\n" {
		t.Errorf("k is %q", got)
	}
}

// Concurrent ACL changes are not lost.
func TestConcurrentUserChanges(t *testing.T) {
	s := newTestServer(t)
	const clients, each = 4, 10
	var work sync.WaitGroup
	for i := range clients {
		c := s.dial()
		work.Go(func() {
			for j := range each {
				c.send(fmt.Sprintf("ACL SETUSER shared +get|%d-%d\r\n", i, j))
				c.expect(ok)
			}
		})
	}
	work.Wait()
	if list := localDo(t, s, "ACL", "LIST"); strings.Count(list, "+get|") != clients*each {
		t.Error(list)
	}
}

// Until it catches up, a restarted node uses the ACL it had at shutdown, never an older one.
func TestRestartedNode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.json")
	first := newTestServer(t, func(o *Options) { o.UsersFile = path })
	admin := first.dial()
	admin.roundTrip(inline("ACL SETUSER u on >pw +@all ~*", "ACL SETUSER default >s3cret"), ok+ok)
	until(t, "the file", func() bool {
		text, _ := os.ReadFile(path)
		return bytes.Contains(text, []byte(`"Revision":2`))
	})
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}

	f := newFake(t)
	f.set(func(f *fake) { f.barrierErr = errors.New("not yet") })
	s := &testServer{Server: New(Options{UsersFile: path, Logger: slog.New(slog.DiscardHandler)}, f, f.machine), fake: f, t: t}
	f.own = s.Server
	s.shared.Started = s.shared.Started.Add(-time.Hour)
	if s.Open() || s.ProtectedModeRejects("192.0.2.7:1") {
		t.Error("unauthenticated client admitted before log replay")
	}
	if !s.accepts("u", "pw") || s.accepts("u", "other") {
		t.Error("u is not known")
	}
	s.shared.Users.Update(&system.Users{Revision: 1}) // from log replay
	if s.Open() {
		t.Error("log replay restored an outdated ACL")
	}
	s.shared.Users.Update(system.NewUsers(3, []system.User{{Name: "v", Rules: "on\nnopass", Born: 3}}))
	if s.accepts("u", "pw") || !s.accepts("v", "") {
		t.Error("newer ACL was not applied")
	}
	// A client admitted early must authenticate as soon as the node learns of a password.
	early := s.dialPipe()
	early.roundTrip("ACL WHOAMI\r\n", "$7\r\ndefault\r\n")
	s.shared.Users.Update(system.NewUsers(4, []system.User{{Name: "default", Rules: "on\n+@all", Born: 4}}))
	early.send("PING\r\n")
	early.expect("-" + string(resp.ErrNoAuth) + "\r\n")
}

// A node that cannot read its users file admits no client until it has caught up, whatever an old
// snapshot says. Then it rewrites the file.
func TestUnreadableUsers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.json")
	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	f := newFake(t)
	f.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	s := New(Options{UsersFile: path, RequirePass: "flag", Logger: slog.New(slog.NewTextHandler(&log, nil))}, f, f.machine)
	if !strings.Contains(log.String(), "cannot read the users") {
		t.Errorf("log: %s", log.String())
	}
	s.shared.Started = s.shared.Started.Add(-time.Hour)
	s.shared.Users.Update(system.NewUsers(1, []system.User{{Name: "default", Rules: "on\nnopass\n+@all", Born: 1}}))
	c := (&testServer{Server: s, fake: f, t: t}).dialPipe()
	c.send("PING\r\n")
	c.expect("-" + string(resp.ErrNoAuth) + "\r\n")
	if s.Open() || s.accepts("default", "") || s.accepts("default", "flag") {
		t.Error("a client was admitted")
	}
	s.shared.Users.MarkCaughtUp()
	c.roundTrip("PING\r\n", "+PONG\r\n")
	if !s.Open() {
		t.Error("the cluster's ACL was not applied")
	}
	s.shared.Users.Persist(false)
	if kept, err := os.ReadFile(path); err != nil || !bytes.Contains(kept, []byte(`"Revision":1`)) {
		t.Errorf("the file: %s, %v", kept, err)
	}
}

// The password flag applies until the log sets a password.
func TestPasswordOfFlag(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.RequirePass = "flag" })
	c := s.dial()
	c.send("PING\r\nAUTH flag\r\nACL SETUSER default -flushall\r\n")
	c.expect("-" + string(resp.ErrNoAuth) + "\r\n" + ok + ok)
	s.dial().roundTrip("AUTH flag\r\nFLUSHALL\r\n", ok+noCommand("default", "flushall")) // the flag's password was copied into the log
	c.roundTrip("CONFIG SET requirepass other timeout 0\r\n", ok)
	d := s.dial()
	d.send("AUTH flag\r\nAUTH other\r\n")
	d.expect("-" + string(resp.ErrWrongPass) + "\r\n" + ok)
}

func TestLocalUser(t *testing.T) {
	s := newTestServer(t)
	s.dial().roundTrip("ACL SETUSER reader on >pw +get +raft.status ~a*\r\n", ok)
	local := s.NewLocal()
	for _, tt := range []struct{ user, line, want string }{
		{"reader", "GET a", "$-1\r\n"}, {"reader", "GET b", noKey}, {"reader", "SET a 1", noCommand("reader", "set")}, {"default", "SET a 1", ok}, {"reader", "GET a", "$1\r\n1\r\n"},
	} {
		reply, err := run(local, tt.user, words(tt.line)...)
		if err != nil || string(reply) != tt.want {
			t.Errorf("%s: %s: %q, %v", tt.user, tt.line, reply, err)
		}
	}
	if _, err := run(local, "nobody", []byte("PING")); !errors.Is(err, auth.ErrUserDeleted) {
		t.Errorf("nobody: %v", err)
	}
	if s.Permits("reader", "RAFT.STATUS") != nil || s.Permits("default", "RAFT.LEAVE") != nil {
		t.Error("refused what is permitted")
	}
	for _, words := range [][]string{{"reader", "RAFT.LEAVE"}, {"nobody", "RAFT.STATUS"}, {"default", "NOSUCH"}} {
		if s.Permits(words[0], words[1:]...) == nil {
			t.Errorf("%v is permitted", words)
		}
	}
}

// An HTTP token has two interpretations. ACL LOG must not record any part that could be secret.
func TestAmbiguousToken(t *testing.T) {
	s := newTestServer(t)
	s.dial().roundTrip(inline("ACL SETUSER u on >x", "ACL SETUSER default >pa:ss"), ok+ok)
	try := func(user, password string) string {
		who, _ := s.Authenticate("192.0.2.1:1", system.Login{User: user, Password: password}, system.Login{User: users.Default, Password: user + ":" + password})
		return who
	}
	if try("u", "x") != "u" || try("pa", "ss") != users.Default || s.shared.Users.Log.Latest(1) != nil {
		t.Errorf("valid credentials were rejected or logged: %v", s.shared.Users.Log.Latest(9))
	}
	for _, tt := range []struct{ user, password, logged string }{{"u", "y", "u"}, {"pa", "sss", users.Default}} {
		if who := try(tt.user, tt.password); who != "" {
			t.Errorf("%v is let in as %q", tt, who)
		}
		if e := s.shared.Users.Log.Latest(1); len(e) != 1 || e[0].User != tt.logged || e[0].Count != 1 {
			t.Errorf("%v: logged %v", tt, e)
		}
	}
}

// TestSecretsAreNotLeaked sends secrets in every possible way and searches all readable output for
// them.
func TestSecretsAreNotLeaked(t *testing.T) {
	var log logBuffer
	path := filepath.Join(t.TempDir(), "users.json")
	s := newTestServer(t, func(o *Options) {
		o.UsersFile = path
		o.RequirePass = "s3cret-flag"
		o.Settings.SlowlogThreshold.Store(0)
		o.Settings.SlowlogLen.Store(1000)
		o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	c := s.dial()
	send := func(lines ...string) {
		for _, line := range lines {
			c.send(line + "\r\nECHO mark\r\n")
			c.readUntil("$4\r\nmark\r\n")
		}
	}
	send("AUTH s3cret-wrong\r\nAUTH s3cret-flag", "AUTH default s3cret-wrong", "HELLO 2 AUTH default s3cret-flag", "HELLO 2 AUTH bob s3cret-wrong",
		"ACL SETUSER bob on >s3cret-bob +@all ~* &*", "ACL SETUSER bob <s3cret-none", "ACL SETUSER bob #s3cret-hash", "ACL SETUSER bob (+get >s3cret-in)", "ACL SETUSER bob (>s3cret-open",
		"CONFIG SET requirepass s3cret-set", "CONFIG SET timeout 0 requirepass s3cret-set", "CONFIG SET nosuch 1 requirepass s3cret-set",
		"CONFIG SET requirepass s3cret-one requirepass s3cret-two", "CONFIG SET masterauth s3cret-master tls-key-file-pass s3cret-key", "HELLO 2 AUTH bob s3cret-one AUTH bob s3cret-two",
		"ACL DRYRUN bob AUTH s3cret-dry", "ACL DRYRUN bob CONFIG SET requirepass s3cret-dry",
		"COMMAND GETKEYS ACL SETUSER bob >s3cret-keys", "COMMAND GETKEYSANDFLAGS MIGRATE h 1 k 0 1 AUTH s3cret-keys", "COMMAND GETKEYS COMMAND GETKEYS AUTH s3cret-keys",
		"MIGRATE h 1 k 0 1 AUTH s3cret-migrate", "MIGRATE h 1 k 0 1 COPY AUTH2 u s3cret-migrate KEYS k",
		"MULTI\r\nAUTH bob s3cret-bob\r\nACL SETUSER bob >s3cret-multi\r\nEXEC")
	s.Authenticate("192.0.2.1:1", system.Login{User: "bob", Password: "s3cret-http"})
	// A mistyped, ambiguous token.
	s.Authenticate("192.0.2.1:1", system.Login{User: "s3cret-to", Password: "ken"}, system.Login{User: "default", Password: "s3cret-to:ken"})
	var seen strings.Builder
	for _, words := range []string{"INFO all", "INFO everything", "CONFIG GET *", "SLOWLOG GET -1", "CLIENT LIST", "ACL LIST", "ACL LOG 1000", "ACL GETUSER bob", "ACL GETUSER default",
		"COMMAND DOCS", "RAFT.STATUS", "CLUSTER NODES"} {
		seen.WriteString(localDo(t, s, strings.Fields(words)...))
	}
	until(t, "the file", func() bool {
		text, _ := os.ReadFile(path)
		return strings.Contains(string(text), `"ZGVmYXVsdA=="`) // default
	})
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range regexp.MustCompile(`"[A-Za-z0-9+/=]*"`).FindAll(file, -1) { // names and rules
		plain, _ := base64.StdEncoding.DecodeString(string(bytes.Trim(text, `"`)))
		file = append(file, plain...)
	}
	for where, got := range map[string]string{"a reply": c.seen.String(), "what can be asked for": seen.String(), "the log": log.String(), "the file": string(file)} {
		if i := strings.Index(got, "s3cret"); i >= 0 {
			t.Errorf("%s: …%s…", where, got[max(0, i-200):min(len(got), i+50)])
		}
	}
	if !strings.Contains(seen.String(), "(redacted)") || !strings.Contains(seen.String(), "SETUSER") {
		t.Error("the slow log has nothing of it")
	}
	hash := acl.HashOf([]byte("s3cret-multi")).String()
	if !strings.Contains(seen.String(), hash) || strings.Contains(log.String(), hash) {
		t.Error("a hash is missing, or in the log")
	}
}
