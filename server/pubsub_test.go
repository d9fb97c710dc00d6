package server

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/support/respclient"
)

// answer encodes a subscription confirmation in RESP2. RESP3 differs only in the first byte.
func answer(kind, name string, count int) string {
	return "*3\r\n" + bulk(kind) + bulk(name) + fmt.Sprintf(":%d\r\n", count)
}

// message encodes a pub/sub message in RESP2.
func message(words ...string) string { return respclient.Encode(words...) }

// push converts confirmations and messages to RESP3.
func push(messages ...string) string {
	for i, m := range messages {
		messages[i] = ">" + m[1:]
	}
	return strings.Join(messages, "")
}

const onlyThese = "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context\r\n"

// Replies were recorded from redis-server 7.0.15 and valkey-server 8.0. Each step waits for all its
// expected output.
func TestPubSub(t *testing.T) {
	type step struct{ who, send, want string }
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"RESP2", []step{
			{"a", "SUBSCRIBE x y x", answer("subscribe", "x", 1) + answer("subscribe", "y", 2) + answer("subscribe", "x", 2)},
			{"a", "PSUBSCRIBE x*", answer("psubscribe", "x*", 3)},
			{"a", "GET k", "-ERR Can't execute 'get': " + onlyThese},
			{"a", "CLIENT LIST", "-ERR Can't execute 'client|list': " + onlyThese},
			{"a", "PUBLISH x 1", "-ERR Can't execute 'publish': " + onlyThese},
			{"a", "EXEC", "-EXECABORT Transaction discarded because of: Can't execute 'exec': " + onlyThese},
			{"a", "PING", "*2\r\n" + bulk("pong") + bulk("")},
			{"a", "PING hi", "*2\r\n" + bulk("pong") + bulk("hi")},
			{"a", "SSUBSCRIBE s", answer("ssubscribe", "s", 1)},
			{"b", "PUBLISH x m", ":2\r\n"},
			{"a", "", message("message", "x", "m") + message("pmessage", "x*", "x", "m")},
			{"b", "SPUBLISH s sm", ":1\r\n"},
			{"a", "", message("smessage", "s", "sm")},
			{"b", "SPUBLISH x sm", ":0\r\n"},
			{"a", "UNSUBSCRIBE x nope", answer("unsubscribe", "x", 2) + answer("unsubscribe", "nope", 2)},
			{"a", "UNSUBSCRIBE", answer("unsubscribe", "y", 1)},
			{"a", "UNSUBSCRIBE", "*3\r\n" + bulk("unsubscribe") + "$-1\r\n:1\r\n"},
			{"a", "PUNSUBSCRIBE", answer("punsubscribe", "x*", 0)},
			{"a", "GET k", "-ERR Can't execute 'get': " + onlyThese},
			{"a", "SUNSUBSCRIBE", answer("sunsubscribe", "s", 0)},
			{"a", "GET k", "$-1\r\n"},
			{"b", "PUBLISH x m", ":0\r\n"},
		}},
		{"RESP3", []step{
			{"3", "SUBSCRIBE x\r\nPING\r\nGET k", push(answer("subscribe", "x", 1)) + "+PONG\r\n_\r\n"},
			{"3", "PUBLISH x 1\r\nPUBLISH x 2\r\nPING", ":1\r\n" + push(message("message", "x", "1")) + ":1\r\n" + push(message("message", "x", "2")) + "+PONG\r\n"},
			{"3", "SUBSCRIBE x\r\nPUBLISH x 5\r\nUNSUBSCRIBE x\r\nPUBLISH x 6\r\nPING", push(answer("subscribe", "x", 1)) + ":1\r\n" + push(message("message", "x", "5")) +
				push(answer("unsubscribe", "x", 0)) + ":0\r\n+PONG\r\n"},
			{"3", "UNSUBSCRIBE", ">3\r\n" + bulk("unsubscribe") + "_\r\n:0\r\n"},
		}},
		{"transaction", []step{
			{"a", "MULTI\r\nSUBSCRIBE x y\r\nSSUBSCRIBE z\r\nPING\r\nGET k\r\nEXEC", "+OK\r\n" + strings.Repeat("+QUEUED\r\n", 4) + "*4\r\n" + answer("subscribe", "x", 1) + answer("subscribe", "y", 2) +
				"-ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client\r\n*2\r\n" + bulk("pong") + bulk("") + "$-1\r\n"},
			{"3", "SUBSCRIBE x", push(answer("subscribe", "x", 1))},
			{"3", "MULTI\r\nPUBLISH x 1\r\nPUBLISH x 2\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n:2\r\n" + push(message("message", "x", "1"), message("message", "x", "2"))},
		}},
		{"no replies", []step{
			{"a", "CLIENT REPLY OFF\r\nSUBSCRIBE x", answer("subscribe", "x", 1)},
			{"b", "PUBLISH x 1", ":1\r\n"},
			{"a", "", message("message", "x", "1")},
			{"a", "PING\r\nUNSUBSCRIBE x\r\nCLIENT REPLY ON", answer("unsubscribe", "x", 0) + "+OK\r\n"},
			{"a", "CLIENT REPLY SKIP\r\nSUBSCRIBE x\r\nPING", answer("subscribe", "x", 1) + "*2\r\n" + bulk("pong") + bulk("")},
			{"3", "SUBSCRIBE y\r\nCLIENT REPLY SKIP\r\nPUBLISH y 1\r\nPING", push(answer("subscribe", "y", 1)) + push(message("message", "y", "1")) + "+PONG\r\n"},
			{"3", "CLIENT REPLY OFF\r\nPUBLISH y 2\r\nPUBLISH y 3\r\nCLIENT REPLY ON", push(message("message", "y", "2"), message("message", "y", "3")) + "+OK\r\n"},
		}},
		{"leaving", []step{
			{"a", "SUBSCRIBE x\r\nRESET\r\nCLIENT GETNAME", answer("subscribe", "x", 1) + "+RESET\r\n$-1\r\n"},
			{"b", "PUBLISH x 1", ":0\r\n"},
			{"a", "SUBSCRIBE x\r\nQUIT", answer("subscribe", "x", 1) + "+OK\r\n"},
		}},
		{"empty names", []step{
			{"a", `SUBSCRIBE ""`, answer("subscribe", "", 1)},
			{"a", "PSUBSCRIBE *", answer("psubscribe", "*", 2)},
			{"b", `PUBLISH "" q`, ":1\r\n"},
			{"b", "PUBLISH k q", ":1\r\n"},
			{"a", "", message("message", "", "q") + message("pmessage", "*", "k", "q")},
		}},
		{"figures", []step{
			{"a", "SUBSCRIBE x y\r\nPSUBSCRIBE x* y*\r\nSSUBSCRIBE s", answer("subscribe", "x", 1) + answer("subscribe", "y", 2) + answer("psubscribe", "x*", 3) +
				answer("psubscribe", "y*", 4) + answer("ssubscribe", "s", 1)},
			{"b", "PSUBSCRIBE x*", answer("psubscribe", "x*", 1)},
			{"c", "PUBSUB CHANNELS", "*2\r\n" + bulk("x") + bulk("y")},
			{"c", "PUBSUB CHANNELS x*", "*1\r\n" + bulk("x")},
			{"c", "PUBSUB NUMPAT", ":2\r\n"},
			{"c", "PUBSUB NUMSUB", "*0\r\n"},
			{"c", "PUBSUB NUMSUB x z x", "*6\r\n" + bulk("x") + ":1\r\n" + bulk("z") + ":0\r\n" + bulk("x") + ":1\r\n"},
			{"c", "PUBSUB SHARDCHANNELS", "*1\r\n" + bulk("s")},
			{"c", "PUBSUB SHARDCHANNELS x", "*0\r\n"},
			{"c", "PUBSUB SHARDNUMSUB s q", "*4\r\n" + bulk("s") + ":1\r\n" + bulk("q") + ":0\r\n"},
			{"c", "PUBSUB", "-ERR wrong number of arguments for 'pubsub' command\r\n"},
			{"c", "PUBSUB FOO", "-ERR unknown subcommand 'FOO'. Try PUBSUB HELP.\r\n"},
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestServer(t)
			clients := make(map[string]*client)
			for _, st := range tt.steps {
				c := clients[st.who]
				if c == nil {
					c = s.dial()
					clients[st.who] = c
					if st.who == "3" {
						c.send("HELLO 3\r\n")
						c.readUntil(modules3)
					}
				}
				if st.send != "" {
					c.send(st.send + "\r\n")
				}
				c.expect(st.want)
			}
		})
	}
}

// As in Redis, a subscriber is disconnected when its user loses access to a subscribed channel.
func TestPubSubPermissions(t *testing.T) {
	s := newTestServer(t)
	admin := s.dial()
	admin.roundTrip("ACL SETUSER u on nopass ~* +@all resetchannels &x &p*\r\n", "+OK\r\n")
	listener := func(commands, want string) *client {
		c := s.dial()
		c.send("AUTH u u\r\n" + commands + "\r\n")
		c.expect("+OK\r\n" + want)
		return c
	}
	const denied = "-NOPERM No permissions to access a channel\r\n"
	both := listener("SUBSCRIBE x\r\nSUBSCRIBE x y\r\nPSUBSCRIBE px\r\nPSUBSCRIBE p*", answer("subscribe", "x", 1)+denied+denied+answer("psubscribe", "p*", 2))
	one := listener("SUBSCRIBE x", answer("subscribe", "x", 1))
	admin.roundTrip("ACL SETUSER u -subscribe resetchannels &p* (&x +get)\r\n", "+OK\r\n") // the subscriptions are still allowed
	admin.roundTrip("ACL SETUSER u clearselectors resetchannels &x &y\r\n", "+OK\r\n")
	both.expectDisconnect()
	one.send("PING\r\n")
	one.expect("*2\r\n" + bulk("pong") + bulk(""))
	admin.roundTrip("PUBLISH x 1\r\n", ":1\r\n")
	one.expect(message("message", "x", "1"))
	admin.roundTrip("ACL DELUSER u\r\n", ":1\r\n")
	one.expectDisconnect()
	until(t, "the end of the subscriptions", func() bool { return s.shared.PubSub.Clients() == 0 })
}

// A killed subscriber stops counting immediately, before its goroutine exits.
func TestKilledSubscriber(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.send("SUBSCRIBE x\r\n")
	c.expect(answer("subscribe", "x", 1))
	s.shared.Clients.All()[0].Kill()
	if n := s.shared.PubSub.Clients(); n != 0 {
		t.Errorf("%d clients listen", n)
	}
}

// CLIENT LIST and INFO report subscribers.
func TestPubSubClients(t *testing.T) {
	s := newTestServer(t)
	a, b := s.dial(), s.dial()
	a.send("SUBSCRIBE x y\r\nPSUBSCRIBE p\r\n")
	a.expect(answer("subscribe", "x", 1) + answer("subscribe", "y", 2) + answer("psubscribe", "p", 3))
	b.roundTrip("PING\r\n", "+PONG\r\n")
	got := lines(t, s)
	if a := got[0]; a["flags"] != "P" || a["sub"] != "2" || a["psub"] != "1" || a["ssub"] != "0" {
		t.Errorf("the listener: %v", a)
	}
	if b := got[1]; b["flags"] != "N" || b["sub"] != "0" {
		t.Errorf("the other: %v", b)
	}
	for _, want := range []string{"pubsub_clients:1\r\n", "pubsub_channels:2\r\n", "pubsub_patterns:1\r\n"} {
		if info := localDo(t, s, "INFO", "all"); !strings.Contains(info, want) {
			t.Errorf("INFO lacks %q", want)
		}
	}
}

// A message in a transaction is ordered with the writes, and is not sent if the transaction aborts.
func TestPublishInTransaction(t *testing.T) {
	s := newTestServer(t)
	listener, a, b := s.dial(), s.dial(), s.dial()
	listener.send("SUBSCRIBE x\r\n")
	listener.expect(answer("subscribe", "x", 1))
	a.roundTrip("WATCH k\r\nMULTI\r\nPUBLISH x 0\r\nSET k 1\r\nPUBLISH x 1\r\nSET k 2\r\nPING\r\nPUBLISH x 2\r\nSPUBLISH x 3\r\nEXEC\r\n",
		"+OK\r\n+OK\r\n"+strings.Repeat("+QUEUED\r\n", 7)+"*7\r\n:1\r\n+OK\r\n:1\r\n+OK\r\n+PONG\r\n:1\r\n:0\r\n")
	listener.expect(message("message", "x", "0") + message("message", "x", "1") + message("message", "x", "2"))

	a.send("WATCH k\r\nMULTI\r\nSET k 3\r\nPUBLISH x 3\r\n")
	a.expect("+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n")
	b.roundTrip("SET k 4\r\n", "+OK\r\n")
	a.roundTrip("EXEC\r\n", "*-1\r\n")
	b.roundTrip("MULTI\r\nGET k\r\nPUBLISH x 4\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$1\r\n4\r\n:1\r\n")
	listener.expect(message("message", "x", "4"))
}

// Messages and writes share one order across clients, so the last message matches the key's value.
func TestPublishedOrderIsThatOfWrites(t *testing.T) {
	s := newTestServer(t)
	listener := s.dial()
	listener.send("SUBSCRIBE x\r\n")
	listener.expect(answer("subscribe", "x", 1))
	const clients, each = 8, 50
	var work sync.WaitGroup
	for i := range clients {
		c := s.dial()
		work.Go(func() {
			for k := range each {
				v := fmt.Sprintf("%d-%02d", i, k)
				c.send("MULTI\r\nSET k " + v + "\r\nPUBLISH x " + v + "\r\nEXEC\r\n")
				c.expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n")
			}
		})
	}
	work.Wait()
	one := message("message", "x", "0-00")
	all := make([]byte, len(one)*clients*each)
	if _, err := io.ReadFull(listener.conn, all); err != nil {
		t.Fatal(err)
	}
	last := string(all[len(all)-6 : len(all)-2])
	s.dial().roundTrip("GET k\r\n", bulk(last))
}

// A subscriber that does not read is disconnected at its limit, without delaying other clients.
func TestSlowSubscriber(t *testing.T) {
	s := newTestServer(t)
	slow, quick, publisher := s.dial(), s.dial(), s.dial()
	publisher.roundTrip("CONFIG SET client-output-buffer-limit \"pubsub 1mb 0 0\"\r\n", "+OK\r\n")
	for _, c := range []*client{slow, quick} {
		c.send("SUBSCRIBE x\r\n")
		c.expect(answer("subscribe", "x", 1))
	}
	payload := strings.Repeat("x", 50_000)
	one := message("message", "x", payload)
	for range 400 { // overflow the socket buffers
		publisher.send("PUBLISH x " + payload + "\r\n")
		publisher.readUntil("\r\n")
		quick.expect(one)
	}
	until(t, "the end of the slow client", func() bool { return s.shared.PubSub.Clients() == 1 })
	if n := s.shared.Stats.OutputDisconnects.Load(); n != 1 {
		t.Errorf("%d clients were disconnected", n)
	}
	publisher.roundTrip("PUBLISH x 1\r\n", ":1\r\n")
}

// Pipelined messages are sent as a batch, with one reply each. A denied message does not hold back
// the others.
func TestPublishInPipeline(t *testing.T) {
	s := newTestServer(t)
	listener, admin, c := s.dial(), s.dial(), s.dial()
	listener.send("SUBSCRIBE a b\r\nSSUBSCRIBE a\r\n")
	listener.expect(answer("subscribe", "a", 1) + answer("subscribe", "b", 2) + answer("ssubscribe", "a", 1))
	const commands = "PUBLISH a 1\r\nPUBLISH b 2\r\nPUBLISH c 3\r\nPING\r\nPUBLISH a\r\npublish a 4\r\nSPUBLISH a 5\r\nSPUBLISH b 6\r\nCLIENT REPLY SKIP\r\nPUBLISH a 7\r\nPUBLISH a 8\r\n"
	c.roundTrip(commands, ":1\r\n:1\r\n:0\r\n+PONG\r\n-ERR wrong number of arguments for 'publish' command\r\n:1\r\n:1\r\n:0\r\n:1\r\n")
	listener.expect(message("message", "a", "1") + message("message", "b", "2") + message("message", "a", "4") + message("smessage", "a", "5") +
		message("message", "a", "7") + message("message", "a", "8"))
	admin.roundTrip("ACL SETUSER u on nopass +@all resetchannels &a\r\n", "+OK\r\n")
	c.roundTrip("AUTH u u\r\n", "+OK\r\n")
	const denied = "-NOPERM No permissions to access a channel\r\n"
	c.roundTrip("PUBLISH a 1\r\nPUBLISH b 2\r\nPUBLISH a 3\r\nPUBLISH a 4\r\n", ":1\r\n"+denied+":1\r\n:1\r\n")
	listener.expect(message("message", "a", "1") + message("message", "a", "3") + message("message", "a", "4"))
}
