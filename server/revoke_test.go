package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
)

// exec runs a transaction, and checks the reply to EXEC.
func (c *client) exec(want string, lines ...string) {
	c.t.Helper()
	c.roundTrip(inline(slices.Concat([]string{"MULTI"}, lines, []string{"EXEC"})...), ok+strings.Repeat("+QUEUED\r\n", len(lines))+want)
}

// A subscription depends on the user who made it, for as long as it lasts.
func TestSubscriptionKeepsItsUser(t *testing.T) {
	s := newTestServer(t)
	admin, c := s.dial(), s.dial()
	admin.roundTrip(inline("ACL SETUSER a on >pw +@all &a &shared", "ACL SETUSER b on >pw +@all &b &shared"), ok+ok)
	c.send(inline("HELLO 3 AUTH a pw", "SUBSCRIBE a shared", "AUTH b pw", "SUBSCRIBE b shared", "PING"))
	c.readUntil("+PONG\r\n")
	admin.roundTrip(inline("ACL SETUSER a resetpass >new off", "ACL SETUSER b resetchannels &b"), ok+ok) // as in Redis
	c.send(inline("UNSUBSCRIBE a", "PING"))
	c.readUntil("+PONG\r\n")
	admin.roundTrip(inline("ACL SETUSER a resetchannels &shared"), ok)
	c.roundTrip("PING\r\n", "+PONG\r\n")
	admin.roundTrip(inline("ACL DELUSER a"), ":1\r\n")
	c.expectEOF()
}

// As in Redis, the client gets the reply to the command that disconnects it.
func TestRevokingTheOwnAccess(t *testing.T) {
	for begin, rule := range map[string]string{"SUBSCRIBE a": "resetchannels", "CLIENT TRACKING ON": "-client|tracking"} {
		c := newTestServer(t).dial()
		c.send(inline("ACL SETUSER a on >pw +@all &*", "HELLO 3 AUTH a pw", begin, "PING"))
		c.readUntil("+PONG\r\n")
		c.send(inline("ACL SETUSER a "+rule, "PING"))
		c.expect(ok)
		c.expectEOF()
	}
}

func TestResetEndsTheDependenceOnAUser(t *testing.T) {
	s := newTestServer(t)
	admin, c := s.dial(), s.dial()
	admin.roundTrip(inline("ACL SETUSER a on >pw +@all &*"), ok)
	c.send(inline("HELLO 3 AUTH a pw", "SUBSCRIBE a", "CLIENT TRACKING ON", "MONITOR", "AUTH default x", "RESET"))
	c.readUntil("+RESET\r\n")
	admin.roundTrip(inline("ACL DELUSER a"), ":1\r\n")
	c.roundTrip("PING\r\n", "+PONG\r\n")
}

func TestTransactionThatDeletesItsUser(t *testing.T) {
	s := newTestServer(t)
	admin, c := s.dial(), s.dial()
	c.roundTrip(inline("ACL SETUSER u on >pw +@all", "AUTH u pw"), ok+ok)
	c.send(inline("MULTI", "ACL DELUSER u", "CLIENT KILL USER default", "EXEC"))
	c.expect(ok + "+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n-" + string(resp.ErrNoAuth) + "\r\n")
	c.expectEOF()
	admin.roundTrip("PING\r\n", "+PONG\r\n")
}

func TestRevocationsInTransactions(t *testing.T) {
	const denied = "-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: no permission to execute the command or subcommand\r\n"
	const late = "-EXECABORT Transaction discarded because of: data commands cannot follow this change of users or clients, " +
		"because WATCH or an earlier command depends on the state before it; send the change separately\r\n"
	for _, tt := range []struct {
		name, before, lines, want string
		keepsOther                bool
	}{
		{"replies keep their order", "", "SET k 1; ACL USERS; ACL DELUSER other; ACL USERS; GET k",
			"*5\r\n" + ok + "*3\r\n$7\r\ndefault\r\n$2\r\nme\r\n$5\r\nother\r\n:1\r\n*2\r\n$7\r\ndefault\r\n$2\r\nme\r\n$1\r\n1\r\n", false},
		{"an invalid change", "", "ACL DELUSER default; SET k 1", "*2\r\n-ERR The 'default' user cannot be removed\r\n" + ok, true},
		{"a login to the deleted user", "", "ACL SETUSER me -get; ACL DELUSER other; AUTH other pw; GET k",
			"*4\r\n" + ok + ":1\r\n-" + string(resp.ErrWrongPass) + "\r\n" + denied, false},
		{"a command that was used", "", "SET k 1; ACL SETUSER me -set; SET k 2; GET k", "*4\r\n" + ok + ok + denied + "$1\r\n1\r\n", true},
		{"a write after that", "", "SET k 1; ACL SETUSER me -set; ACL DELUSER other; DEL k", late, true},
		{"a write after a login", "", "AUTH default x; ACL DELUSER other; DEL k", late, true},
		{"a read after the own deletion", "", "SET k 1; ACL DELUSER me other; GET k", late, true},
		{"WATCH and a later write", "WATCH k", "ACL DELUSER other; DEL k", late, true},
		{"WATCH and an earlier write", "WATCH k", "DEL k; ACL DELUSER other", "*2\r\n:0\r\n:1\r\n", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestServer(t)
			c := s.dial()
			c.roundTrip(inline("ACL SETUSER me on >pw +@all ~*", "ACL SETUSER other on >pw +@all ~*", "AUTH me pw"), ok+ok+ok)
			if tt.before != "" {
				c.roundTrip(inline(tt.before), ok)
			}
			c.exec(tt.want, strings.Split(tt.lines, "; ")...)
			if got := s.accepts("other", "pw"); got != tt.keepsOther {
				t.Errorf("the other user exists: got %v, want %v", got, tt.keepsOther)
			}
		})
	}
}

// refusingWrites fails all proposals except the changes of users and settings.
type refusingWrites struct{ *fake }

func (r refusingWrites) Submit(ps []api.Proposal) {
	if ps[0].System {
		r.fake.Submit(ps)
		return
	}
	for _, p := range ps {
		p.Done(nil, api.ErrNoLeader)
	}
}

// CLUSTERDOWN would promise that nothing has happened.
func TestTransactionFailsAfterItsRevocation(t *testing.T) {
	s := newTestServer(t)
	s.setReplicator(refusingWrites{s.fake})
	c := s.dial()
	c.roundTrip(inline("ACL SETUSER u on >pw"), ok)
	c.send(inline("MULTI", "ACL DELUSER u", "SET k 1", "EXEC"))
	c.expect(ok + "+QUEUED\r\n+QUEUED\r\n-UNKNOWN the transaction has changed users or closed connections, but then failed: CLUSTERDOWN")
}
