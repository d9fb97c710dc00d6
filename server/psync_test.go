package server

import (
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/export"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// replica emulates a Redis replica.
type replica struct {
	*client
	in     *respclient.Conn
	id     string
	offset int // offset of the last byte read
}

// psync returns a replica and the first line of the PSYNC reply.
func (s *testServer) psync(c *client, options, id string, offset int) (*replica, string) {
	s.t.Helper()
	r := &replica{client: c, in: respclient.New(c.conn, time.Minute), id: id, offset: offset}
	c.roundTrip("REPLCONF listening-port 7000 capa psync2 "+options+"\r\n", "+OK\r\n")
	c.send(fmt.Sprintf("PSYNC %s %d\r\n", id, offset+1))
	return r, r.line()
}

// follow returns a replica that has finished its full sync.
func (s *testServer) follow(c *client) *replica {
	s.t.Helper()
	r, answer := s.psync(c, "", "?", -2)
	if _, err := fmt.Sscanf(answer, "+FULLRESYNC %s %d", &r.id, &r.offset); err != nil {
		s.t.Fatalf("%q: %v", answer, err)
	}
	r.sizedFile()
	return r
}

func (r *replica) line() string {
	r.t.Helper()
	line, err := r.in.ReadLine()
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

func (r *replica) sizedFile() string {
	r.t.Helper()
	head := r.line()
	for head == "" {
		head = r.line()
	}
	size, _ := strconv.Atoi(head[1:])
	file := make([]byte, size)
	if _, err := io.ReadFull(r.in, file); err != nil || !strings.HasPrefix(string(file), "REDIS") {
		r.t.Fatalf("%q, then %.100q, %v", head, file, err)
	}
	return string(file)
}

// command reads a command whose words have no line breaks.
func (r *replica) command() string {
	r.t.Helper()
	counted := func() string {
		line := r.line()
		r.offset += len(line) + 2
		return line
	}
	n, _ := strconv.Atoi(counted()[1:])
	words := make([]string, n)
	for i := range words {
		counted()
		words[i] = counted()
	}
	return strings.Join(words, " ")
}

// gets expects the given commands next, ignoring PINGs.
func (r *replica) gets(commands ...string) {
	r.t.Helper()
	for _, want := range commands {
		got := r.command()
		for got == "PING" && want != "PING" {
			got = r.command()
		}
		if got != want {
			r.t.Fatalf("got %.100q, want %.100q", got, want)
		}
	}
}

func (r *replica) ack() { r.send(fmt.Sprintf("REPLCONF ACK %d\r\n", r.offset)) }

func (s *testServer) awaitReplicas(n int) {
	s.t.Helper()
	until(s.t, fmt.Sprint(n, " replicas"), func() bool { return len(s.Exports().Replicas()) == n })
}

func setCommand(key, value string) string {
	return fmt.Sprintf("*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(key), key, len(value), value)
}

// A partial resync from any valid offset yields the same bytes; any other offset gets a full sync.
func TestPsyncContinues(t *testing.T) { simulate(t, testPsyncContinues) }

func testPsyncContinues(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	r := s.follow(s.dial())
	large := strings.Repeat("x", 100_000)
	c.roundTrip("SET a 1\r\nSELECT 3\r\nMULTI\r\nSET b 2\r\n"+setCommand("c", large)+"EXEC\r\n", "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n")
	r.gets("SELECT 0", "SET a 1")
	early := r.offset
	step := []string{"SELECT 3", "MULTI", "SET b 2", "SET c " + large, "EXEC"}
	r.gets(append(step, "PING")...)
	r.conn.Close()
	s.awaitReplicas(0)
	c.roundTrip("SET d 4\r\n", "+OK\r\n")

	r, answer := s.psync(s.dial(), "", r.id, early)
	if answer != "+CONTINUE "+r.id {
		t.Fatal(answer)
	}
	r.gets(append(step, "SET d 4")...)
	if r, answer = s.psync(s.dial(), "", r.id, r.offset); answer != "+CONTINUE "+r.id { // the old connection is still open
		t.Fatal(answer)
	}
	c.roundTrip("SET e 5\r\n", "+OK\r\n")
	r.gets("SET e 5")
	r.conn.Close()

	for _, tt := range []struct {
		name, options, id string
		offset            int
	}{
		{"an offset that it has gone beyond", "", r.id, early},
		{"bytes that were never sent", "", r.id, r.offset + 1_000_000},
		{"another id", "", strings.Repeat("0", 40), r.offset},
		{"another target", "version 9.0.0", r.id, r.offset},
		{"changes that are gone", "", r.id, r.offset},
	} {
		s.awaitReplicas(0)
		if tt.name == "changes that are gone" {
			c.roundTrip("CONFIG SET repl-backlog-size 64kb\r\n"+setCommand("c", large), "+OK\r\n+OK\r\n")
		}
		other, answer := s.psync(s.dial(), tt.options, tt.id, tt.offset)
		if !strings.HasPrefix(answer, "+FULLRESYNC ") || strings.Contains(answer, r.id) {
			t.Errorf("%s: %s", tt.name, answer)
		}
		other.conn.Close()
	}
}

// A link that breaks during a probe costs no full sync. The change that awaited the probe is neither
// lost nor confirmed early.
func TestPsyncContinuesAfterAProbe(t *testing.T) { simulate(t, testPsyncContinuesAfterAProbe) }

func testPsyncContinuesAfterAProbe(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	r, answer := s.psync(s.dial(), "capa eof", "?", -2)
	if _, err := fmt.Sscanf(answer, "+FULLRESYNC %s %d", &r.id, &r.offset); err != nil {
		t.Fatalf("%q: %v", answer, err)
	}
	if _, err := r.in.ReadUntil(strings.TrimPrefix(r.line(), "$EOF:")); err != nil {
		t.Fatal(err)
	}
	r.ack()
	c.roundTrip("SELECT 3\r\nSET k v\r\n", "+OK\r\n+OK\r\n")
	r.gets("WATCH raftkv-probe-" + r.id)
	r.ack()
	c.roundTrip("RAFT.WAITEXPORT 1 20\r\n", ":0\r\n")
	r.conn.Close()
	s.awaitReplicas(0)

	// Without capa eof, the new connection gets no probe of its own.
	r, answer = s.psync(s.dial(), "", r.id, r.offset)
	if answer != "+CONTINUE "+r.id {
		t.Fatal(answer)
	}
	if _, err := r.in.ReadUntil("EXEC\r\n"); err != nil {
		t.Fatal(err)
	}
	r.gets("REPLCONF GETACK *", "SELECT 3", "SET k v")
}

// After an EOF-marked file, the stream starts only once the replica acknowledges.
func TestPsyncWaitsForAck(t *testing.T) { simulate(t, testPsyncWaitsForAck) }

func testPsyncWaitsForAck(t *testing.T) {
	s := newTestServer(t)
	r, _ := s.psync(s.dial(), "capa eof", "?", -2)
	s.dial().roundTrip("SET k v\r\n", "+OK\r\n")
	mark := strings.TrimPrefix(r.line(), "$EOF:")
	if _, err := r.in.ReadUntil(mark); err != nil {
		t.Fatal(err)
	}
	_ = r.conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if b, _ := io.ReadAll(r.in); len(b) > 0 {
		t.Fatalf("%q follows the mark", b)
	}
	r.send("\nREPLCONF ACK 1\r\n")
	r.gets("SELECT 0", "SET k v")
}

func TestPsyncForTheFileOnly(t *testing.T) {
	s := newTestServer(t)
	r, _ := s.psync(s.dial(), "rdb-only 1", "?", -2)
	r.sizedFile()
	if rest, err := io.ReadAll(r.in); len(rest) > 0 || err != nil {
		t.Errorf("after the file: %q, %v", rest, err)
	}
}

func TestSyncReplica(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	r := &replica{client: c, in: respclient.New(c.conn, time.Minute)}
	c.send("REPLCONF listening-port 7000\r\nSYNC\r\n")
	c.expect("+OK\r\n")
	r.sizedFile()
	s.dial().roundTrip("SET k v\r\nRAFT.WAITEXPORT 1 1\r\n", "+OK\r\n:0\r\n")
	r.gets("SELECT 0", "SET k v")
}

// Only acknowledged offsets count, and INFO and ROLE agree with them.
func TestWaitExport(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	r := s.follow(s.dial())
	r.ack()
	c.roundTrip("RAFT.WAITEXPORT 1 0\r\nSET k v\r\nRAFT.WAITEXPORT 1 20\r\n", ":1\r\n+OK\r\n:0\r\n")
	for r.command() != "SET k v" {
	}
	r.gets("REPLCONF GETACK *")
	r.ack()
	c.roundTrip("RAFT.WAITEXPORT 1 0\r\n", ":1\r\n")
	index := fmt.Sprint(s.fake.machine.Applied().Index)
	c.send("INFO replication\r\n")
	c.readUntil("connected_exports:1\r\nexport0:ip=127.0.0.1,port=7000,state=online,offset=" + index + ",lag=")
	c.send("ROLE\r\n")
	c.readUntil(fmt.Sprintf("$4\r\n7000\r\n$%d\r\n%s\r\n", len(index), index))
	c.send("CLIENT LIST TYPE replica\r\n")
	c.readUntil("flags=S ")
}

// An ACK may arrive before the node has recorded the end of the transfer.
func TestWaitExportSeesAnEarlyAcknowledgement(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	c.roundTrip("SET k v\r\n", "+OK\r\n")
	r, _ := s.psync(s.dialPipe(), "", "?", 1) // the transfer blocks until it is read
	r.ack()
	until(t, "the acknowledgement", func() bool { return s.Exports().Replicas()[0].Index > 0 })
	c.send("RAFT.WAITEXPORT 1 0\r\n")
	for range 100 { // give the wait time to start
		other.roundTrip("PING\r\n", "+PONG\r\n")
	}
	r.sizedFile()
	c.expect(":1\r\n")
}

// A replica is disconnected if the node may be stale, if the replica is too slow, or if it loses
// permission.
func TestReplicaIsDisconnected(t *testing.T) {
	megabyte := setCommand("k", strings.Repeat("x", 1<<20))
	for name, cause := range map[string]func(*testServer, *client){
		"cut off":  func(s *testServer, _ *client) { s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader }) },
		"diverged": func(s *testServer, _ *client) { s.fake.set(func(f *fake) { f.barrierErr = &api.NotLeaderError{} }) },
		"rights":   func(_ *testServer, c *client) { c.roundTrip("ACL SETUSER default -psync\r\n", "+OK\r\n") },
		"soft limit": func(_ *testServer, c *client) {
			c.roundTrip("CONFIG SET client-output-buffer-limit 'replica 0 1mb 0'\r\n"+strings.Repeat(megabyte, 3), strings.Repeat("+OK\r\n", 4))
		},
		"hard limit": func(_ *testServer, c *client) { c.roundTrip(strings.Repeat(megabyte, 6), strings.Repeat("+OK\r\n", 6)) },
	} {
		t.Run(name, simulated(func(t *testing.T) {
			s := newTestServer(t)
			c := s.dial()
			c.roundTrip("CONFIG SET repl-backlog-size 1mb client-output-buffer-limit 'replica 4mb 0 0'\r\n", "+OK\r\n")
			r := s.follow(s.dialPipe()) // stops reading here
			cause(s, c)
			s.awaitReplicas(0)
			if slow := s.Exports().Counts().Slow == 1; slow != strings.HasSuffix(name, "limit") {
				t.Errorf("disconnected as too slow: %v", slow)
			}
			s.fake.set(func(f *fake) { f.barrierErr = nil })
			want := map[string]string{"cut off": "+CONTINUE", "diverged": "+FULLRESYNC", "rights": "-NOPERM"}[name]
			if _, answer := s.psync(s.dial(), "", r.id, r.offset); !strings.HasPrefix(answer, want) {
				t.Errorf("then PSYNC gets %s", answer)
			}
		}))
	}
}

func TestPsyncRefusals(t *testing.T) {
	refused := func(s *testServer, want string) {
		t.Helper()
		if _, answer := s.psync(s.dial(), "", "?", -2); !strings.HasPrefix(answer, "-NOMASTERLINK "+want) {
			t.Errorf("got %s, want %s", answer, want)
		}
	}
	s := newTestServer(t, func(o *Options) { o.Settings.Backlog.Store(0) })
	c := s.dial()
	refused(s, "this node keeps no changes")
	c.roundTrip("CONFIG SET repl-backlog-size 1mb\r\n", "+OK\r\n")
	for range export.MaxReplicas {
		s.follow(s.dial())
		until(t, "the end of the file", func() bool { all := s.Exports().Replicas(); return all[len(all)-1].Online })
	}
	refused(s, "this node has 16 replicas already")
	c.roundTrip("CLIENT KILL TYPE replica\r\n", ":16\r\n")
	s.awaitReplicas(0)

	c.roundTrip("HSET h f v\r\nHEXPIRE h 1000 FIELDS 1 f\r\n", ":1\r\n*1\r\n:1\r\n")
	const named = `1 hash has fields that expire, which redis-7.0 cannot hold: "h" in database 0`
	refused(s, named)
	c.send("CONFIG SET export-target Redis-7.0\r\nSYNC\r\n")
	c.expect("+OK\r\n-ERR " + named)
	c.readUntil("\r\n")
	c.send("CONFIG SET export-target redis-5\r\n")
	c.readUntil("must be one of the following: auto, redis-7.0, ")
	c.readUntil("\r\n")
	c.send("CONFIG SET export-drop-field-expiry yes\r\n" + askForRDB)
	c.expect("+OK\r\n+OK\r\n$EOF:")
	c.markedFile()
}

// The RDB file includes users only for clients that may run ACL LIST, and never for replicas.
func TestSyncHasUsers(t *testing.T) {
	s := newTestServer(t)
	s.dial().roundTrip("ACL SETUSER copier on nopass +sync +replconf\r\n", "+OK\r\n")
	for login, want := range map[string]bool{"default": true, "copier": false} {
		c := s.dial()
		c.send("AUTH " + login + " x\r\n" + askForRDB)
		c.expect("+OK\r\n+OK\r\n$EOF:")
		if file := c.markedFile(); strings.Contains(file, "copier") != want {
			t.Errorf("%s gets %q", login, file)
		}
	}
	if r, _ := s.psync(s.dial(), "", "?", -2); strings.Contains(r.sizedFile(), "copier") {
		t.Error("a replica gets the users")
	}
}

func TestIndexChangesThatAReplicaMissesAreLogged(t *testing.T) {
	var log logBuffer
	s := newTestServer(t, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	r := s.follow(s.dial())
	s.dial().roundTrip("FT.CREATE idx PREFIX 1 \"a b\" SCHEMA c TAG\r\nSET k v\r\n", "+OK\r\n+OK\r\n")
	r.gets("SELECT 0", "SET k v")
	if want := `commands="FT.CREATE idx PREFIX 1 \"a b\" SCHEMA c TAG"`; !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %s:\n%s", want, log.String())
	}
}
