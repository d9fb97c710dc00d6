package server

import (
	"strconv"
	"strings"
	"testing"
)

func (c *client) exchange(pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		c.send(pairs[i] + "\r\n")
		c.expect(pairs[i+1] + "\r\n")
	}
}

func wantContains(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("got %q, want it to contain %q", got, w)
		}
	}
}

func TestPubsubSeesEarlierSubscribe(t *testing.T) {
	s := newTestServer(t)
	asker := s.dial()
	const rounds = 50
	missed := 0
	for i := range rounds {
		channel, subscriber := "c"+strconv.Itoa(100+i), s.dial()
		subscriber.exchange("PING", "+PONG")
		asker.exchange("PING", "+PONG")
		subscriber.send("SUBSCRIBE " + channel + "\r\n")
		if !strings.HasSuffix(asker.call("PUBSUB NUMSUB "+channel), ":1\r\n") {
			missed++
		}
	}
	if missed > rounds/5 { // the kernel may preempt a thread between its read and the command
		t.Errorf("PUBSUB missed %d of %d subscriptions", missed, rounds)
	}
}

func TestSessionCommandsInExecAreCounted(t *testing.T) {
	s := newTestServer(t)
	s.dial().exchange("MULTI", "+OK", "SET k v", "+QUEUED", "AUTH nobody wrong", "+QUEUED", "PUBLISH c m", "+QUEUED",
		"EXEC", "*3\r\n+OK\r\n-WRONGPASS invalid username-password pair or user is disabled.\r\n:0")
	stats := localDo(t, s, "INFO", "commandstats")
	_, auth, _ := strings.Cut(stats, "cmdstat_auth:calls=1,")
	auth, _, _ = strings.Cut(auth, "\n")
	wantContains(t, auth, "failed_calls=1")
	wantContains(t, stats, "cmdstat_publish:calls=1,")
}

func TestLoweringACLLogLimitKeepsEntries(t *testing.T) {
	s := newTestServer(t)
	for _, step := range []struct{ command, entries string }{
		{"AUTH a x", "*1"}, {"AUTH b x", "*2"}, {"AUTH c x", "*3"},
		{"CONFIG SET acllog-max-len 1", "*3"}, {"AUTH a x", "*3"}, {"AUTH d x", "*1"},
		{"CONFIG SET acllog-max-len 0", "*1"}, {"AUTH d x", "*0"},
	} {
		s.dial().call(step.command)
		if got := localDo(t, s, "ACL", "LOG"); !strings.HasPrefix(got, step.entries+"\r\n") {
			t.Errorf("after %s: got %.4q, want %s", step.command, got, step.entries)
		}
	}
}

func TestPubsubDefault(t *testing.T) {
	s := newTestServer(t)
	s.dial().exchange("ACL SETUSER before", "+OK", "CONFIG SET acl-pubsub-default allchannels", "+OK",
		"ACL SETUSER a (+get)", "+OK", "ACL SETUSER b resetchannels reset", "+OK", "ACL SETUSER c resetchannels &x", "+OK", "ACL SETUSER before on", "+OK")
	wantContains(t, localDo(t, s, "ACL", "LIST"),
		"user a off sanitize-payload &* -@all (&* -@all +get)\r", "user b off sanitize-payload &* -@all\r",
		"user c off sanitize-payload resetchannels &x -@all\r", "user before on sanitize-payload resetchannels -@all\r")
}

func TestBlockedCommandInSlowlog(t *testing.T) {
	s := newTestServer(t)
	c, pusher := s.dial(), s.dial()
	c.exchange("CONFIG SET slowlog-log-slower-than 0", "+OK")
	blocked := func() bool { return strings.Contains(localDo(t, s, "INFO", "clients"), "\nblocked_clients:1") }
	for range 20 {
		localDo(t, s, "SLOWLOG", "RESET")
		c.send("BLPOP q 0\r\n")
		until(t, "a blocked client", blocked)
		if got := localDo(t, s, "SLOWLOG", "GET"); strings.Contains(got, "BLPOP") {
			t.Fatalf("a command that is still blocked is in the slow log: %q", got)
		}
		pusher.exchange("RPUSH q x", ":1")
		until(t, "no blocked client", func() bool { return !blocked() })
		if got := strings.Count(localDo(t, s, "SLOWLOG", "GET", "-1"), "BLPOP"); got != 1 {
			t.Fatalf("the slow log has BLPOP %d times, want once", got)
		}
		c.expect("*2\r\n$1\r\nq\r\n$1\r\nx\r\n")
	}
}

func TestMonitorShowsCommandsBeforeTheyBlock(t *testing.T) {
	for _, command := range []string{"WAIT 5 0", "XREAD BLOCK 0 STREAMS s $"} {
		s := newTestServer(t)
		m, c := s.dial(), s.dial()
		c.exchange("READONLY", "+OK")
		if command[0] == 'X' { // a follower waits on its own copy
			s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
		}
		m.exchange("MONITOR", "+OK")
		c.send(command + "\r\n")
		m.readUntil(`"` + strings.ReplaceAll(command, " ", `" "`) + `"`)
	}
}
