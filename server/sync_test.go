package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

const (
	askForRDB = "REPLCONF capa eof rdb-only 1\r\nSYNC\r\n"
	syncBusy  = "-ERR this node sends 2 RDB files already; try again later, or ask another node\r\n"
)

// rest reads until the server closes the connection.
func (c *client) rest() string {
	c.t.Helper()
	got, err := respclient.New(c.conn, time.Minute).ReadAll()
	if err != nil {
		c.t.Fatal(err)
	}
	return got
}

// markedFile reads the file that follows "$EOF:".
func (c *client) markedFile() string {
	c.t.Helper()
	mark, body, _ := strings.Cut(c.rest(), "\r\n")
	file, ok := strings.CutSuffix(body, mark)
	if len(mark) != 40 || !ok || !strings.HasPrefix(file, "REDIS0010") {
		c.t.Fatalf("the mark is %q, and then comes %.200q", mark, body)
	}
	return file
}

// stall returns a client with a download in progress. Its connection is unbuffered, so the server
// blocks on it. It waits for a slot, which a killed client may hold for a moment longer.
func (s *testServer) stall() (c *client) {
	until(s.t, "a download starts", func() bool {
		c = s.dialPipe()
		c.send(askForRDB)
		c.expect("+OK\r\n")
		first := make([]byte, 1)
		if _, err := io.ReadFull(c.conn, first); err != nil || first[0] != '$' {
			c.conn.Close()
			return false
		}
		return true
	})
	c.expect("EOF:")
	return c
}

func TestSyncSendsFile(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.send("SET before v\r\n" + askForRDB + "SET after v\r\n")
	c.expect("+OK\r\n+OK\r\n$EOF:")
	file := c.markedFile()
	if !strings.Contains(file, "before") {
		t.Errorf("the write before it is missing: %q", file)
	}
	for _, ask := range []string{"", "REPLCONF rdb-only 1\r\n"} {
		c = s.dial()
		c.send(ask + "SYNC\r\n")
		got := strings.TrimLeft(strings.TrimPrefix(c.rest(), "+OK\r\n"), "\n")
		if want := fmt.Sprintf("$%d\r\n%s", len(file), file); got != want {
			t.Errorf("after %q: got %q, want %q", ask, got, want)
		}
	}
	c = s.dial()
	c.send("REPLCONF rdb-filter-only functions\r\n" + askForRDB)
	c.expect("+OK\r\n+OK\r\n$EOF:")
	if file := c.markedFile(); strings.Contains(file, "before") {
		t.Errorf("a key among the functions: %q", file)
	}
}

// laterFake has a leader whose clock is a second past the last entry.
type laterFake struct{ *fake }

func (f laterFake) FollowerBarrier(context.Context) (int64, error) {
	return f.machine.Now() + 1000, nil
}

// A key that has expired by the leader's clock is omitted from the file, even before the log
// records that time.
func TestSyncLeavesOutExpired(t *testing.T) { simulate(t, testSyncLeavesOutExpired) }

func testSyncLeavesOutExpired(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SET fleeting v PX 10\r\n", "+OK\r\n")
	later := New(Options{NodeID: "node1", Settings: settings.New(), Logger: slog.New(slog.DiscardHandler)}, laterFake{s.fake}, s.fake.machine)
	t.Cleanup(func() { _ = later.Shutdown(context.Background()) })
	c = (&testServer{Server: later, t: t}).dialPipe()
	c.send(askForRDB)
	c.expect("+OK\r\n$EOF:")
	if file := c.markedFile(); strings.Contains(file, "fleeting") {
		t.Errorf("%q", file)
	}
}

func TestSyncRefusals(t *testing.T) {
	s := newTestServer(t)
	for _, tt := range []struct{ name, in, want string }{
		{"a replica's second channel", "REPLCONF capa eof rdb-only 1 rdb-channel 1", "-ERR a replica gets the RDB file and the changes over one connection here\r\n"},
		{"a port", "REPLCONF listening-port 65536", "-ERR value is not an integer or out of range\r\n"},
		{"an address", "REPLCONF ip-address a,port=1", "-ERR REPLCONF ip-address provided by replica instance is no host name or address\r\n"},
		{"a version", "REPLCONF version 8.0", "-ERR Unrecognized version format\r\n"},
		{"an acknowledgement of nothing", "REPLCONF ack 1\r\nREPLCONF getack *\r\nPING", "+PONG\r\n"},
		{"a failover", "PSYNC ? -1 FAILOVER", "-ERR PSYNC FAILOVER can't be sent to a master.\r\n"},
		{"a filter without eof", "REPLCONF rdb-only 1 rdb-filter-only functions\r\nSYNC", "+OK\r\n-ERR Filtered replica requires EOF capability\r\n"},
		{"a script", "EVAL \"return redis.pcall('SYNC')\" 0", "-ERR This Redis command is not allowed from script\r\n"},
		{"no permission", "ACL SETUSER u on nopass ~* +@all -@dangerous\r\nAUTH u x\r\nREPLCONF rdb-only 1\r\nSYNC",
			"+OK\r\n+OK\r\n-NOPERM User u has no permissions to run the 'replconf' command\r\n-NOPERM User u has no permissions to run the 'sync' command\r\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := s.dial()
			c.t = t
			c.roundTrip(tt.in+"\r\n", tt.want)
		})
	}
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	c := s.dial()
	for range 3 { // exceeds the concurrency limit, so a leaked slot would show
		c.send("SYNC\r\n")
		c.expect("-CLUSTERDOWN ")
		c.readUntil("\r\n")
	}
}

// Slow downloads delay no other client. Only two run at once, and a disconnect or kill frees a
// slot.
func TestSyncSlowReaders(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SET k old-value\r\n", "+OK\r\n")
	slow, leaving := s.stall(), s.stall()
	c.roundTrip("SET k new-value\r\nSYNC\r\n", "+OK\r\n"+syncBusy)

	gone := func() bool { return len(s.shared.Clients.All()) == 2 }
	leaving.conn.Close()
	until(t, "the end of the one that has left", gone)
	s.stall()
	c.roundTrip("SYNC\r\n", syncBusy)
	var newest int64
	for _, other := range s.shared.Clients.All() {
		newest = max(newest, other.ID())
	}
	c.roundTrip(fmt.Sprint("CLIENT KILL ID ", newest, "\r\n"), ":1\r\n")
	until(t, "the end of the one that was killed", gone)

	if file := s.stall().markedFile(); !strings.Contains(file, "new-value") {
		t.Errorf("the later file: %q", file)
	}
	if file := slow.markedFile(); !strings.Contains(file, "old-value") {
		t.Errorf("the earlier file: %q", file)
	}
}

// Shutdown does not wait for a download.
func TestSyncEndsAtShutdown(t *testing.T) {
	s := newTestServer(t)
	c := s.stall()
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit(t))
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	until(t, "the end of the session", func() bool { return len(s.shared.Clients.All()) == 0 })
	if got := c.rest(); got != "" {
		t.Errorf("got %q", got)
	}
}
