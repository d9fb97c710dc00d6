package server

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

// publisher is a fake whose Publish first calls before, and fails if that does.
type publisher struct {
	*fake
	before func(ms []api.Message) error
}

func (p publisher) Publish(ctx context.Context, ms []api.Message) error {
	if err := p.before(ms); err != nil {
		return err
	}
	return p.fake.Publish(ctx, ms)
}

func (o *overridable) Publish(ctx context.Context, ms []api.Message) error {
	return o.current().Publish(ctx, ms)
}

func (s *testServer) beforePublish(before func(ms []api.Message) error) {
	s.setReplicator(publisher{s.fake, before})
}

func (s *testServer) subscriber(channel string) *client {
	c := s.dial()
	c.send("SUBSCRIBE " + channel + "\r\n")
	c.readUntil(":1\r\n")
	return c
}

func messages(channel string, payloads ...string) (all string) {
	for _, p := range payloads {
		all += fmt.Sprintf("*3\r\n$7\r\nmessage\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(channel), channel, len(p), p)
	}
	return all
}

func TestMessagesOfABatchGoOutTogether(t *testing.T) {
	value := strings.Repeat("v", 3000)
	tests := []struct {
		name, pair, replies string
		entries, barriers   int
	}{
		{"writes", "SET k v\r\nPUBLISH c m\r\n", "+OK\r\n:0\r\n", 1, 0},
		{"shard channels", "SET k v\r\nSPUBLISH c m\r\n", "+OK\r\n:0\r\n", 1, 0},
		{"reads", "PUBLISH c m\r\nGET large\r\n", ":0\r\n$3000\r\n" + value + "\r\n", 0, 1},
		{"session commands", "PING\r\nPUBLISH c m\r\n", "+PONG\r\n:0\r\n", 0, 0},
		{"skipped replies", "CLIENT REPLY SKIP\r\nPUBLISH c m\r\nSET k v\r\n", "+OK\r\n", 1, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestServer(t)
			var calls, sent atomic.Int64
			s.beforePublish(func(ms []api.Message) error {
				calls.Add(1)
				sent.Add(int64(len(ms)))
				return nil
			})
			c := s.dialPipe()
			c.roundTrip("SET large "+value+"\r\n", "+OK\r\n")
			s.fake.set(func(f *fake) { f.sizes, f.barriers = nil, 0 })
			c.roundTrip(strings.Repeat(tt.pair, 50), strings.Repeat(tt.replies, 50))
			if calls.Load() != 1 || sent.Load() != 50 {
				t.Errorf("got %d messages in %d calls, want 50 in 1", sent.Load(), calls.Load())
			}
			s.fake.set(func(f *fake) {
				if len(f.sizes) != tt.entries || f.barriers != tt.barriers {
					t.Errorf("got %d entries and %d barriers, want %d and %d", len(f.sizes), f.barriers, tt.entries, tt.barriers)
				}
			})
		})
	}
}

// A subscriber may react to a message at once, so the earlier commands must have run by then.
func TestMessageFollowsEarlierCommands(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dialPipe(), s.dial()
	seen := make(chan string, 1)
	s.beforePublish(func([]api.Message) error {
		other.send("GETSET k later\r\n")
		got, _ := other.reader().ReadUntil("!\r\n")
		seen <- got
		return nil
	})
	c.roundTrip("SET k first!\r\nPUBLISH c m\r\n", "+OK\r\n:0\r\n")
	if got, want := <-seen, "$6\r\nfirst!\r\n"; got != want {
		t.Errorf("the subscriber got %q, want %q", got, want)
	}
	c.roundTrip("SET k again!\r\n", "+OK\r\n")
	c.roundTrip("PUBLISH c m\r\nGET k\r\nPUBLISH c m\r\n", ":0\r\n$6\r\nagain!\r\n:0\r\n")
}

func TestBatchedMessagesKeepTheirOrder(t *testing.T) {
	s := newTestServer(t)
	sub, c := s.subscriber("c"), s.dialPipe()
	script := func(payload string) string {
		return `EVAL "return redis.call('publish','c','` + payload + `')" 0` + "\r\n"
	}
	c.roundTrip("PUBLISH c 1\r\n"+script("2")+"PUBLISH c 3\r\nMULTI\r\nSET k v\r\nPUBLISH c 4\r\nEXEC\r\n"+
		"PUBLISH c 5\r\nMULTI\r\nPUBLISH c 6\r\nEXEC\r\nPUBLISH c 7\r\n"+script("8")+"PUBLISH c 9\r\nSUBSCRIBE c\r\nUNSUBSCRIBE c\r\n",
		":1\r\n:1\r\n:1\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n:1\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n:1\r\n:1\r\n:1\r\n"+
			"*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n*3\r\n$11\r\nunsubscribe\r\n$1\r\nc\r\n:0\r\n")
	sub.expect(messages("c", strings.Split("123456789", "")...))
}

func TestSubscriberPublishesInABatch(t *testing.T) {
	s := newTestServer(t)
	c := s.dialPipe()
	c.send("HELLO 3\r\nSUBSCRIBE c\r\n")
	c.readUntil("$1\r\nc\r\n:1\r\n")
	s.fake.takeSizes()
	own := ":1\r\n>" + messages("c", "m")[1:]
	c.roundTrip(strings.Repeat("SET k v\r\nPUBLISH other m\r\nPUBLISH c m\r\n", 3), strings.Repeat("+OK\r\n:0\r\n"+own, 3))
	if got := len(s.fake.takeSizes()); got != 1 {
		t.Errorf("got %d entries, want 1", got)
	}
}

func TestBatchedMessagesAreRecorded(t *testing.T) {
	s := newTestServer(t)
	c, monitor := s.dialPipe(), s.dial()
	monitor.send("MONITOR\r\n")
	monitor.expect("+OK\r\n")
	c.roundTrip("SET a 1\r\nPUBLISH c m\r\nSET b 2\r\n", "+OK\r\n:0\r\n+OK\r\n")
	for _, line := range []string{`"SET" "a" "1"`, `"PUBLISH" "c" "m"`, `"SET" "b" "2"`} {
		monitor.readUntil(line)
	}
	s.beforePublish(func([]api.Message) error { return api.ErrNoLeader })
	c.send("GET a\r\nPUBLISH c m\r\nGET b\r\nPUBLISH c m\r\nINFO commandstats\r\n")
	c.expect("$1\r\n1\r\n-CLUSTERDOWN")
	c.readUntil("\r\n$1\r\n2\r\n-CLUSTERDOWN")
	c.readUntil("cmdstat_publish:calls=3,")
	c.seen.Reset()
	if c.readUntil("\r\n"); !strings.Contains(c.seen.String(), "rejected_calls=0,failed_calls=2") {
		t.Errorf("got %q, want two failed calls", c.seen.String())
	}
}

func TestBatchedMessageIsAuthorizedAgain(t *testing.T) {
	s := newTestServer(t)
	admin, c := s.dial(), s.dialPipe()
	admin.roundTrip("ACL SETUSER app on nopass +@all ~* &*\r\nSET k v\r\n", "+OK\r\n+OK\r\n")
	c.roundTrip("AUTH app x\r\n", "+OK\r\n")
	s.setReplicator(revoker{s.fake, func() { admin.roundTrip("ACL SETUSER app resetchannels\r\n", "+OK\r\n") }, new(atomic.Bool)})
	c.send("GET k\r\nPUBLISH c m\r\n")
	c.expect("$1\r\nv\r\n-NOPERM")
}

// revoker is a fake whose first ReadBarrier calls revoke.
type revoker struct {
	*fake
	revoke func()
	done   *atomic.Bool
}

func (r revoker) ReadBarrier(ctx context.Context) (int64, error) {
	if !r.done.Swap(true) {
		r.revoke()
	}
	return r.fake.ReadBarrier(ctx)
}

func TestMessagesAmongLargeReplies(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SETRANGE k 1499999 x\r\n", ":1500000\r\n")
	value := "$1500000\r\n" + strings.Repeat("\x00", 1499999) + "x\r\n"
	c.roundTrip(strings.Repeat("PUBLISH c m\r\nPING\r\nPUBLISH c m\r\nGET k\r\n", 3), strings.Repeat(":0\r\n+PONG\r\n:0\r\n"+value, 3))
}

func TestTransactionsThatPublishShareAnEntry(t *testing.T) {
	s := newTestServer(t)
	sub, c := s.subscriber("c"), s.dialPipe()
	var commands, replies string
	for i := range 3 {
		commands += fmt.Sprintf("MULTI\r\nINCR n\r\nPUBLISH c %d\r\nEXEC\r\n", i)
		replies += fmt.Sprintf("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:%d\r\n:1\r\n", i+1)
	}
	c.roundTrip(commands+"PUBLISH c 3\r\n", replies+":1\r\n")
	sub.expect(messages("c", "0", "1", "2", "3"))
	if got := len(s.fake.takeSizes()); got != 1 {
		t.Errorf("got %d entries, want 1", got)
	}
}
