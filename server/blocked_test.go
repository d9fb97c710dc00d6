package server

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// id returns the connection's client ID.
func (c *client) id() string {
	c.t.Helper()
	c.send("CLIENT ID\r\n")
	c.expect(":")
	c.readUntil("\r\n")
	all := strings.Split(strings.TrimSuffix(c.seen.String(), "\r\n"), "\r\n")
	return all[len(all)-1]
}

// blocks sends raw and waits until the client is blocked.
func (s *testServer) blocks(c *client, raw string) {
	s.t.Helper()
	before := s.waiting()
	c.send(raw)
	until(s.t, "a blocked client", func() bool { return s.waiting() > before })
}

func (s *testServer) waiting() (n int) {
	for _, one := range s.shared.Clients.All() {
		if one.Blocked() {
			n++
		}
	}
	return n
}

func TestBlockedClientTimesOut(t *testing.T) {
	s := newTestServer(t)
	for _, call := range []string{"BLPOP k 0.02", "BRPOP k l 0.0001", "BLMOVE k l LEFT RIGHT 0.02", "BRPOPLPUSH k l 0.02", "BLMPOP 0.02 1 k LEFT",
		"BZPOPMIN k 0.02", "BZMPOP 0.02 1 k MAX", "XREAD BLOCK 20 STREAMS k 0"} {
		c := s.dial()
		c.roundTrip(call+"\r\n", "*-1\r\n")
		c.send("HELLO 3\r\n")
		c.readUntil(modules3)
		c.roundTrip(call+"\r\n", "_\r\n")
	}
	c := s.dial()
	c.roundTrip("BLPOP k -1\r\n", "-ERR timeout is negative\r\n")
	c.roundTrip("BLPOP k 9223372036854775\r\n", "-ERR timeout is out of range\r\n")
	c.roundTrip("BLPOP k soon\r\n", "-ERR timeout is not a float or out of range\r\n")
	c.send("MULTI\r\nBLPOP k 0\r\nEXEC\r\n")
	c.expect("+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n")
}

// A deposed leader cannot know that no element arrived.
func TestTimeoutNeedsLeadership(t *testing.T) { simulate(t, testTimeoutNeedsLeadership) }

func testTimeoutNeedsLeadership(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	s.blocks(c, "BLPOP k 0.05\r\nECHO hi\r\n")
	c.expectEOF()
}

// An element that arrived in time is delivered even if the log is slower than the timeout.
func TestTimeoutOfSlowLog(t *testing.T) { simulate(t, testTimeoutOfSlowLog) }

func testTimeoutOfSlowLog(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	s.blocks(c, "BLPOP k 0.05\r\nLLEN k\r\n")
	s.fake.applyAsFollower("RPUSH k a b") // wakes no client
	c.expect("*2\r\n$1\r\nk\r\n$1\r\na\r\n:1\r\n")
}

// A wrong type at the start is an error even if the log is slower than the timeout. A type change
// during the wait is not.
func TestTimeoutHidesNoWrongType(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SET text a\r\n", "+OK\r\n")
	s.fake.waiters.stalled.Store(true)
	for _, call := range []string{"BLPOP text 0.001", "BRPOP none text 0.001", "BLMOVE text l LEFT RIGHT 0.001", "BLMPOP 0.001 1 text LEFT",
		"BZPOPMIN text 0.001", "BZMPOP 0.001 1 text MAX", "XREADGROUP GROUP g c BLOCK 1 STREAMS text >"} {
		c.roundTrip(call+"\r\n", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n")
	}
	id := c.id()
	s.blocks(c, "BLPOP k 100\r\n")
	s.dial().roundTrip("SET k a\r\nCLIENT UNBLOCK "+id+"\r\n", "+OK\r\n:1\r\n")
	c.expect("*-1\r\n")
}

// A consumer is seen even if the log is slower than the timeout.
func TestTimeoutRecordsTheConsumer(t *testing.T) { simulate(t, testTimeoutRecordsTheConsumer) }

func testTimeoutRecordsTheConsumer(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("XGROUP CREATE s g $ MKSTREAM\r\nXGROUP CREATECONSUMER s g c\r\n", "+OK\r\n:1\r\n")
	for _, stalled := range []bool{false, true} {
		s.fake.waiters.stalled.Store(stalled)
		time.Sleep(5 * time.Second)
		c.roundTrip("XREADGROUP GROUP g c BLOCK 50 STREAMS s >\r\n", "*-1\r\n")
		info, _ := resp.Parse([]byte(c.call("XINFO CONSUMERS s g")))
		if idle := info.Elems[0].Elems[5].Int; idle > 50 {
			t.Errorf("stalled %v: the consumer has been idle for %d ms", stalled, idle)
		}
	}
}

// An element pushed after a blocked client disconnects stays in the list.
func TestDisconnectedClientConsumesNothing(t *testing.T) {
	s := newTestServer(t)
	s.setReplicator(slowWithdrawal{s.fake})
	c, other := s.dial(), s.dial()
	s.blocks(c, "BLPOP k 0\r\n")
	c.conn.Close()
	until(t, "the end of the wait", func() bool { return s.waiting() == 0 })
	other.roundTrip("RPUSH k a\r\n", ":1\r\n")
	other.roundTrip("LPOP k\r\n", "$1\r\na\r\n")
}

// slowWithdrawal withdraws a wait some time after it was canceled, as a forwarding follower does.
type slowWithdrawal struct{ *fake }

func (s slowWithdrawal) Wait(p api.Proposal) (takeBack func()) {
	withdraw := s.fake.Wait(p)
	return func() { time.AfterFunc(100*time.Millisecond, withdraw) }
}

// The wait of a killed client is withdrawn before CLIENT KILL replies.
func TestKilledClientConsumesNothing(t *testing.T) {
	s := newTestServer(t)
	s.setReplicator(slowWithdrawal{s.fake})
	c, other := s.dial(), s.dial()
	id := c.id()
	s.blocks(c, "BLPOP k 0\r\n")
	other.roundTrip("CLIENT KILL ID "+id+"\r\nRPUSH k a\r\n", ":1\r\n:1\r\n")
	c.expectEOF()
	other.roundTrip("LPOP k\r\n", "$1\r\na\r\n")
}

// CLIENT REPLY also suppresses the reply of a blocking command.
func TestBlockedClientWithoutReplies(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	s.blocks(c, "CLIENT REPLY SKIP\r\nBLPOP k 0\r\nECHO hi\r\n")
	other.roundTrip("RPUSH k a\r\n", ":1\r\n")
	c.expect("$2\r\nhi\r\n")
	s.blocks(c, "CLIENT REPLY OFF\r\nBLPOP k 0\r\nCLIENT REPLY ON\r\n")
	other.roundTrip("RPUSH k a\r\n", ":1\r\n")
	c.expect("+OK\r\n")
	c.send("CLIENT REPLY SKIP\r\nBLPOP k 0.01\r\nECHO hi\r\n")
	c.expect("$2\r\nhi\r\n")
	c.send("BLPOP k 0.01\r\nRESET\r\n")
	c.expect("*-1\r\n+RESET\r\n")
	other.roundTrip("LLEN k\r\n", ":0\r\n")
}

// Notifications for earlier commands, and later messages, do not wait for the blocking command's
// reply.
func TestBlockedClientIsNotified(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Settings.Notify = "El" })
	c, other := s.dial(), s.dial()
	c.send("HELLO 3\r\nSUBSCRIBE __keyevent@0__:rpush x\r\n")
	c.readUntil("$1\r\nx\r\n:2\r\n")
	for range 100 {
		s.blocks(c, "RPUSH j a\r\nBLPOP k 0\r\n")
		c.readUntil("rpush\r\n$1\r\nj\r\n")
		other.roundTrip("PUBLISH x 1\r\n", ":1\r\n")
		c.expect(push(message("message", "x", "1")))
		other.roundTrip("RPUSH k a\r\n", ":1\r\n")
		c.readUntil("$1\r\nk\r\n$1\r\na\r\n")
	}
}

// The connection closes without an error, so the client reconnects to another node.
func TestShutdownDisconnectsBlockedClients(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	s.blocks(c, "BLPOP k 0\r\n")
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit(t))
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Error(err)
	}
	c.expectEOF()
}

// Time spent blocked counts in neither SLOWLOG nor INFO.
func TestBlockedClientsAreShown(t *testing.T) {
	var now atomic.Int64
	s := newTestServer(t, func(o *Options) { o.Now = func() time.Time { return time.Unix(1700000000+now.Load(), 0) } })
	s.shared.Machine.SetClock(nil) // only the wait could take time
	c, other := s.dial(), s.dial()
	id := c.id()
	other.roundTrip("CONFIG SET slowlog-log-slower-than 20000\r\n", "+OK\r\n")
	other.roundTrip("CONFIG RESETSTAT\r\n", "+OK\r\n")
	s.blocks(c, "BLPOP k 0\r\n")
	other.send("INFO clients\r\n")
	other.readUntil("\r\nblocked_clients:1\r\n")
	other.readUntil("\r\n\r\n")
	other.send("CLIENT LIST ID " + id + "\r\n")
	other.readUntil(" flags=b ")
	other.readUntil(" cmd=blpop ")
	other.readUntil("\n\r\n")
	now.Add(60)
	other.roundTrip("RPUSH k a\r\n", ":1\r\n")
	c.expect("*2\r\n$1\r\nk\r\n$1\r\na\r\n")
	s.blocks(c, "BLPOP k 0\r\n")
	now.Add(60)
	other.roundTrip("CLIENT UNBLOCK "+id+"\r\n", ":1\r\n")
	c.expect("*-1\r\n")
	other.roundTrip("SLOWLOG LEN\r\n", ":0\r\n")
	other.send("INFO commandstats\r\n")
	other.readUntil("cmdstat_blpop:calls=2,usec=0,")
}

// Redis rejects the command when its key becomes ready; RaftKV rejects it immediately.
func TestBlockedUserLosesPermission(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	for _, tt := range []struct{ change, want string }{
		{"resetkeys", "-NOPERM No permissions to access a key\r\n"},
		{"-blpop", "-NOPERM User u has no permissions to run the 'blpop' command\r\n"},
	} {
		other.roundTrip("ACL SETUSER u on nopass +@all ~*\r\n", "+OK\r\n")
		c.roundTrip("AUTH u x\r\n", "+OK\r\n")
		s.blocks(c, "BLPOP k 0\r\n")
		other.send("ACL SETUSER u " + tt.change + "\r\nRPUSH k a\r\nLPOP k\r\n")
		other.expect("+OK\r\n:1\r\n$1\r\na\r\n")
		c.expect(tt.want)
	}
	other.roundTrip("ACL SETUSER u on nopass +@all ~*\r\n", "+OK\r\n")
	s.blocks(c, "BLPOP k 0\r\n")
	other.send("ACL DELUSER u\r\nRPUSH k a\r\nLPOP k\r\n")
	other.expect(":1\r\n:1\r\n$1\r\na\r\n")
	c.expectEOF()
}

// A blocked client is disconnected without an error, and a new client of the follower is
// redirected.
func TestBlockedClientAndNewLeader(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	s.blocks(c, "BLPOP k 0\r\nECHO hi\r\n")
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	s.fake.queue <- nil
	c.expectEOF()
	s.dial().roundTrip("BLPOP k 0\r\n", "-MOVED 7629 127.0.0.1:6380\r\n")
	s.fake.set(func(f *fake) { f.leader = system.Member{} })
	s.dial().roundTrip("BLPOP k -1\r\n", "-CLUSTERDOWN The cluster has no leader\r\n")
}

// The command may have consumed an element, so the client must learn that the outcome is unknown.
func TestUnknownOutcomeOfWait(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	s.blocks(c, "BLPOP k 0\r\nSET x 1\r\nECHO hi\r\n")
	s.fake.set(func(f *fake) { f.refuse = func(int, *api.Proposal) error { return api.ErrUnknownOutcome } })
	s.fake.queue <- nil
	c.expect("-UNKNOWN")
	c.readUntil("\r\n-UNKNOWN")
	c.readUntil("\r\n$2\r\nhi\r\n")
}

// Input from a blocked client is buffered up to a limit; the rest stays in the socket.
func TestInputLimitWhileBlocked(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	s.blocks(c, "BLPOP k 0\r\n")
	const n = 300
	text := strings.Repeat("x", 10_000)
	go io.WriteString(c.conn, strings.Repeat(fmt.Sprintf("*2\r\n$4\r\nECHO\r\n$%d\r\n%s\r\n", len(text), text), n))
	until(t, "a full buffer", func() bool {
		used := 0
		for _, one := range s.shared.Clients.All() {
			used = max(used, one.Buffers().Query)
		}
		return used >= 1<<20
	})
	other.roundTrip("RPUSH k a\r\n", ":1\r\n")
	c.expect("*2\r\n$1\r\nk\r\n$1\r\na\r\n")
	c.expect(strings.Repeat(fmt.Sprintf("$%d\r\n%s\r\n", len(text), text), n))
}

// A blocked command holds no memory reservation, which would fail other writes near maxmemory.
func TestBlockedClientKeepsNoMemory(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	other.roundTrip("CONFIG SET maxmemory 1mb\r\n", "+OK\r\n")
	s.blocks(c, "BLMOVE k "+strings.Repeat("l", 1000)+" LEFT LEFT 0\r\n")
	if n := s.shared.Admission.Reserved(); n != 0 {
		t.Errorf("%d bytes are reserved", n)
	}
	other.roundTrip("RPUSH k a\r\n", ":1\r\n")
	c.expect("$1\r\na\r\n")
	if n := s.shared.Admission.Reserved(); n != 0 {
		t.Errorf("%d bytes are reserved afterwards", n)
	}
}

// A blocked client keeps its large stack only if more pipelined commands follow.
func TestBlockedClientHasSmallStack(t *testing.T) {
	const clients = 200
	s := newTestServer(t)
	s.fake.waiters.stalled.Store(true) // the fake would retry all clients after each new one
	stack := func(pipeline string) int {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range clients {
			s.blocks(s.dial(), pipeline)
		}
		runtime.ReadMemStats(&after)
		return int(after.StackInuse-before.StackInuse) / clients
	}
	stack("BLPOP nothing 0\r\n")
	runtime.GC() // resets the initial stack size to the current average
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	if last, within := stack("BLPOP nothing 0\r\n"), stack("BLPOP nothing 0\r\nPING\r\n"); last > within*3/4 {
		t.Errorf("a blocked client has a stack of %d bytes, and of %d within a pipeline", last, within)
	}
}
