package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
)

// Replies were recorded from redis-server 7.0.15; that of SETINFO comes from the 7.2 source. The scripts in
// tests/scripts/connection have the other cases.
func TestClient(t *testing.T) {
	c := newTestServer(t).dial()
	for _, tt := range []struct{ in, want string }{
		{"CLIENT ID", ":1\r\n"},
		{"CLIENT GETNAME", "$-1\r\n"},
		{`CLIENT SETINFO lib-ver "1 2"`, "-ERR lib-ver cannot contain spaces, newlines or special characters.\r\n"},
		{"CLIENT CAPA redirect", "+OK\r\n"},
		{"CLIENT IMPORT-SOURCE off", "+OK\r\n"},
		{"CLIENT IMPORT-SOURCE on", "-ERR Server is not in import mode\r\n"},
		{"CLIENT LIST TYPE pubsub", "$0\r\n\r\n"},
		{"CLIENT LIST ID 98 99", "$0\r\n\r\n"},
		{"CLIENT KILL x", "-ERR No such client\r\n"},
		{"CLIENT UNBLOCK x y", "-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR\r\n"},
	} {
		c.roundTrip(tt.in+"\r\n", tt.want)
	}
}

// lines returns the fields of each client in CLIENT LIST.
func lines(t *testing.T, s *testServer, options ...string) []map[string]string {
	t.Helper()
	v, err := resp.Parse([]byte(localDo(t, s, append([]string{"CLIENT", "LIST"}, options...)...)))
	if err != nil {
		t.Fatal(err)
	}
	var all []map[string]string
	for _, line := range strings.Split(strings.TrimSuffix(v.Text(), "\n"), "\n") {
		fields := make(map[string]string)
		for _, f := range strings.Fields(line) {
			name, value, _ := strings.Cut(f, "=")
			fields[name] = value
		}
		all = append(all, fields)
	}
	return all
}

func TestClientList(t *testing.T) {
	s := newTestServer(t)
	a, b := s.dial(), s.dial()
	b.roundTrip("PING\r\n", "+PONG\r\n")
	a.send("CLIENT SETNAME alice\r\nCLIENT SETINFO lib-name lib\r\nSELECT 2\r\nREADONLY\r\nMULTI\r\nGET k\r\n")
	a.expect(strings.Repeat("+OK\r\n", 5) + "+QUEUED\r\n")
	all := lines(t, s)
	if len(all) != 2 {
		t.Fatalf("%d lines", len(all))
	}
	byAddr := make(map[string]map[string]string)
	for _, l := range all {
		byAddr[l["addr"]] = l
	}
	line := byAddr[a.conn.LocalAddr().String()]
	for name, want := range map[string]string{
		"laddr": s.addr, "name": "alice", "flags": "xr", "db": "2", "multi": "1", "cmd": "get", "user": "default", "resp": "2", "lib-name": "lib", "lib-ver": "",
	} {
		if line[name] != want {
			t.Errorf("%s: got %q, want %q", name, line[name], want)
		}
	}
	if other := byAddr[b.conn.LocalAddr().String()]; other["flags"] != "N" || other["multi"] != "-1" || other["name"] != "" {
		t.Errorf("the other one: %v", other)
	}
	if one := lines(t, s, "ID", line["id"], "99"); len(one) != 1 || one[0]["name"] != "alice" {
		t.Errorf("by id: %v", one)
	}
	if normal := lines(t, s, "TYPE", "normal"); len(normal) != 2 {
		t.Errorf("by type: %v", normal)
	}
}

func TestClientKill(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("PING\r\n", "+PONG\r\n")
	victim := func() *client {
		v := s.dial()
		v.roundTrip("PING\r\n", "+PONG\r\n")
		return v
	}
	v := victim()
	c.roundTrip("CLIENT KILL "+v.conn.LocalAddr().String()+"\r\n", "+OK\r\n")
	v.expectDisconnect()
	v = victim()
	c.roundTrip(fmt.Sprintf("CLIENT KILL ADDR %s LADDR %s USER default TYPE normal\r\n", v.conn.LocalAddr(), s.addr), ":1\r\n")
	v.expectDisconnect()
	v = victim()
	c.roundTrip("CLIENT KILL TYPE normal\r\n", ":1\r\n")
	v.expectDisconnect()
	c.send("CLIENT KILL TYPE normal SKIPME no\r\n")
	c.expect(":1\r\n")
	c.expectEOF()
}

// expectDisconnect expects the connection to be closed or reset.
func (c *client) expectDisconnect() {
	c.t.Helper()
	if n, err := c.conn.Read(make([]byte, 10)); err == nil {
		c.t.Fatalf("%d bytes instead of the end", n)
	}
}

func TestClientReply(t *testing.T) {
	const subscribed = "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"
	queued := func(n int) string { return "+OK\r\n" + strings.Repeat("+QUEUED\r\n", n) }
	for _, tt := range []struct {
		name, want string
		in         []string
	}{
		{"off and on", "+OK\r\n$1\r\nv\r\n", []string{"CLIENT REPLY OFF", "SET k v", "PING", "NOSUCH", "GET k", "CLIENT REPLY ON", "GET k"}},
		{"skip", "$1\r\nv\r\n+PONG\r\n", []string{"CLIENT REPLY SKIP", "SET k v", "GET k", "PING"}},
		{"skip a session command", "+PONG\r\n", []string{"CLIENT REPLY SKIP", "PING x", "PING"}},
		{"skip a session command before a read", "$-1\r\n", []string{"CLIENT REPLY SKIP", "PING", "GET k"}},
		{"reset cancels off before its own reply", "+RESET\r\n+PONG\r\n", []string{"CLIENT REPLY OFF", "PING", "RESET", "PING"}},
		{"skip a reset", "+PONG\r\n", []string{"CLIENT REPLY SKIP", "RESET", "PING"}},
		{"skip within off", "+OK\r\n", []string{"CLIENT REPLY OFF", "CLIENT REPLY SKIP", "PING", "PING", "CLIENT REPLY ON"}},
		{"on after skip", "+OK\r\n+PONG\r\n", []string{"CLIENT REPLY SKIP", "CLIENT REPLY ON", "PING"}},

		// As in Redis 8.8, the header of EXEC's array also counts the replies that are left out.
		{"Redisson's batch with skipResult", queued(2) + "*2\r\n+OK\r\n+OK\r\n+PONG\r\n",
			[]string{"MULTI", "SET k 1", "CLIENT REPLY OFF", "EXEC", "CLIENT REPLY ON", "PING"}},
		{"off outlasts a transaction", queued(4) + "*4\r\n+OK\r\n+OK\r\n$1\r\n2\r\n",
			[]string{"MULTI", "SET k 1", "CLIENT REPLY OFF", "INCR k", "PING", "EXEC", "GET k", "CLIENT REPLY ON", "GET k"}},
		{"off and on in a transaction", queued(4) + "*4\r\n+OK\r\n:2\r\n+PONG\r\n",
			[]string{"MULTI", "CLIENT REPLY OFF", "INCR k", "CLIENT REPLY ON", "INCR k", "EXEC", "PING"}},
		{"skip the command after a transaction", queued(3) + "*3\r\n:1\r\n+PONG\r\n$1\r\nb\r\n",
			[]string{"MULTI", "CLIENT REPLY SKIP", "INCR k", "PING", "EXEC", "ECHO a", "ECHO b"}},
		{"on is queued while off", "+OK\r\n:2\r\n+PONG\r\n",
			[]string{"CLIENT REPLY OFF", "MULTI", "INCR k", "CLIENT REPLY ON", "INCR k", "EXEC", "PING"}},
		{"a transaction while off", "+OK\r\n$1\r\n1\r\n", []string{"CLIENT REPLY OFF", "MULTI", "INCR k", "PING", "EXEC", "CLIENT REPLY ON", "GET k"}},
		{"an aborted transaction while off", "+OK\r\n",
			[]string{"CLIENT REPLY OFF", "WATCH k", "INCR k", "MULTI", "CLIENT REPLY ON", "EXEC", "PING", "CLIENT REPLY ON"}},
		{"on does not cancel a queued skip", queued(2) + "*2\r\n+OK\r\n$1\r\nb\r\n",
			[]string{"MULTI", "CLIENT REPLY SKIP", "CLIENT REPLY ON", "EXEC", "ECHO a", "ECHO b"}},
		{"off and on do not cancel a queued skip", queued(3) + "*3\r\n+OK\r\n$1\r\nb\r\n",
			[]string{"MULTI", "CLIENT REPLY SKIP", "CLIENT REPLY OFF", "CLIENT REPLY ON", "EXEC", "ECHO a", "ECHO b"}},
		{"subscribe after a queued off", queued(3) + "*3\r\n" + subscribed + "+RESET\r\n",
			[]string{"MULTI", "CLIENT REPLY OFF", "SUBSCRIBE c", "PING", "EXEC", "PING", "RESET"}},
		{"subscribe is queued while off", subscribed + "+RESET\r\n",
			[]string{"CLIENT REPLY OFF", "MULTI", "SUBSCRIBE c", "EXEC", "PING", "RESET"}},
	} {
		t.Run(tt.name, func(t *testing.T) { newTestServer(t).dial().roundTrip(inline(tt.in...), tt.want) })
	}
}

// A client is removed after QUIT even if it keeps its end open.
func TestClientThatHasQuit(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	id := c.id()
	c.send("QUIT\r\n")
	c.expect("+OK\r\n")
	c.expectEOF()
	other.roundTrip("CLIENT KILL ID "+id+"\r\n", ":0\r\n")
}
