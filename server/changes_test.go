package server

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/export"
	"github.com/raftkv/raftkv/server/httpapi"
)

// feedServer is a test server with an HTTP listener.
type feedServer struct {
	*testServer
	http *httpapi.Server
	url  string
	c    *client
}

func newFeedServer(t *testing.T) *feedServer {
	s := &feedServer{testServer: newTestServer(t)}
	s.c = s.dial()
	s.http = httpapi.New(httpapi.Options{
		Denies: s.ProtectedModeRejects, Users: s.Server, Feeds: s.Server, MaxConnections: 1000, Logger: slog.New(slog.DiscardHandler),
	})
	ln := listen(t)
	go func() { _ = s.http.Serve(ln) }()
	t.Cleanup(func() { _ = s.http.Shutdown(context.Background()) })
	s.url = "http://" + ln.Addr().String() + "/changes?"
	return s
}

// run sends commands and discards the replies.
func (s *feedServer) run(lines ...string) {
	for _, line := range lines { // one log entry each
		s.c.send(line + "\r\nECHO over\r\n")
		s.c.readUntil("over\r\n")
	}
}

type feed struct {
	t *testing.T
	*http.Response
	in *bufio.Reader
}

type feedEvent struct {
	Event, Cursor, Type, Cause, Encoding, Error, Oldest string
	KeyEncoding                                         string `json:"key_encoding"`
	Index, Time, DB, Status                             int64
	More                                                bool
	Keys, Command                                       []string
}

func (s *feedServer) open(query string, header ...string) *feed {
	s.t.Helper()
	req, _ := http.NewRequest("GET", s.url+query, nil)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	dial := func(_ context.Context, _, addr string) (net.Conn, error) { return connect(s.t, addr) }
	res, err := (&http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: 4 * waitLimit(s.t)}).Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { res.Body.Close() })
	return &feed{s.t, res, bufio.NewReader(res.Body)}
}

func (f *feed) next() (e feedEvent) {
	f.t.Helper()
	line, err := f.in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &e)
	}
	if err != nil {
		f.t.Fatalf("%.200q: %v", line, err)
	}
	return e
}

// change returns the next event that is not a progress marker.
func (f *feed) change() feedEvent {
	f.t.Helper()
	for {
		if e := f.next(); e.Event != "progress" {
			return e
		}
	}
}

// gets expects the given changes, each written as database, keys and command, with "+" if the step
// continues.
func (f *feed) gets(changes ...string) (last feedEvent) {
	f.t.Helper()
	for _, want := range changes {
		last = f.change()
		got := fmt.Sprint(last.DB, last.Keys, last.Command, map[bool]string{true: "+"}[last.More], last.Error)
		if got != want {
			f.t.Fatalf("got %.200s, want %.200s", got, want)
		}
	}
	return last
}

func TestFeedReportsEffects(t *testing.T) {
	s := newFeedServer(t)
	s.run("SET before v")
	f := s.open("")
	start := f.next()
	text, binary := strings.Repeat("é", 1<<20), strings.Repeat("\xff", 3<<18+3)
	s.run("SADD s m", "SPOP s", `SET "\xff" "a\nb"`, "SET t \"\\\"<\\n\"", setCommand("text", text)+setCommand("bin", binary)+"FLUSHALL")
	e := f.gets("0 [s] [SADD s m]")
	if e.Type != "set" || e.Cause != "command" || e.Index != start.Index+1 || e.Time == 0 {
		t.Errorf("%+v after %+v", e, start)
	}
	f.gets("0 [s] [SREM s m]")
	if e = f.gets("0 [/w==] [U0VU /w== YQpi]"); e.Encoding != "base64" || e.KeyEncoding != "base64" {
		t.Errorf("%+v", e)
	}
	f.gets("0 [t] [SET t \"<\n]", "0 [text] [SET text "+text+"]", "0 [bin] [U0VU Ymlu "+strings.Repeat("/", 1<<20+4)+"]", "0 [] [FLUSHALL]")
	s.open(fmt.Sprint("from=", start.Index)).gets("0 [s] [SADD s m]")
	s.open("from=0").gets("0 [before] [SET before v]")
}

// A step ends at the first event without "more", regardless of filters and of where the reader
// resumes.
func TestFeedFiltersAndSteps(t *testing.T) { simulate(t, testFeedFiltersAndSteps) }

func testFeedFiltersAndSteps(t *testing.T) {
	s := newFeedServer(t)
	s.run("MULTI\r\nSET a1 v\r\nSET b v\r\nLPUSH a2 v\r\nSET c v\r\nEXEC", "MOVE b 2", "SELECT 2", "SET a3 v", "SWAPDB 0 2")
	f := s.open("from=0&prefix=a")
	first := f.gets("0 [a1] [SET a1 v]+")
	second := f.gets("0 [a2] [LPUSH a2 v]+")
	for _, f := range []*feed{f, s.open("prefix=a&from=" + second.Cursor)} {
		if e := f.next(); e.Event != "progress" || e.Index != first.Index {
			t.Errorf("the step ends with %+v", e)
		}
		f.gets("2 [a3] [SET a3 v]", "2 [] [SWAPDB 0 2]")
	}
	s.open("from="+first.Cursor).gets("0 [b] [SET b v]+", "0 [a2] [LPUSH a2 v]+", "0 [c] [SET c v]")
	s.open("from=0&type=list&type=hash").gets("0 [a2] [LPUSH a2 v]+", "2 [] [SWAPDB 0 2]")
	s.open("from=0&db=2").gets("0 [b] [MOVE b 2]", "2 [a3] [SET a3 v]")

	f = s.open("prefix=none")
	s.run("SET x v")
	for f.next().Index != int64(s.fake.machine.Applied().Index) {
	}
}

// A reader of one type learns of every command that ends a value of that type.
func TestFeedReportsReplacedValues(t *testing.T) { simulate(t, testFeedReportsReplacedValues) }

func testFeedReportsReplacedValues(t *testing.T) {
	s := newFeedServer(t)
	s.run("SADD set m", "ZADD zset 1 m")
	for _, command := range []string{
		"SET k v", "SET k v EX 100", "SET k v PXAT 1", "SETEX k 100 v", "MSET k v text v", "DEL k text", "UNLINK k text",
		"RENAME text k", "COPY text k REPLACE", "RESTORE k 0 " + dumpOfTen + " REPLACE", "BITOP NOT k text",
		"SUNIONSTORE k set", "SINTERSTORE k set none", "ZUNIONSTORE k 1 zset", "ZRANGESTORE k zset 0 -1", "PEXPIRE k -1",
		`EVAL "redis.call('SET','k','v')" 0`,
	} {
		s.run("DEL k", "RPUSH k a", "SET text v")
		f := s.open("type=list")
		f.next()
		s.run("SET text w", command, "RPUSH end a")
		if e := f.change(); !slices.Contains(e.Keys, "k") {
			t.Errorf("after %s the first change is %v", command, e.Command)
		}
	}
}

func TestFeedAsServerSentEvents(t *testing.T) { simulate(t, testFeedAsServerSentEvents) }

func testFeedAsServerSentEvents(t *testing.T) {
	s := newFeedServer(t)
	s.run("SET a 1", "SET b 2")
	all := s.open("from=0")
	a, b := all.change(), all.change()
	f := s.open("from=0", "Accept", "text/event-stream", "Last-Event-ID", a.Cursor)
	var got string
	for !strings.HasSuffix(got, "\n\n: up to date\n\n") {
		line, err := f.in.ReadString('\n')
		if got += line; err != nil {
			t.Fatal(got, err)
		}
	}
	if !strings.HasPrefix(got, "id: "+b.Cursor+"\nevent: change\ndata: {\"event\":\"change\"") || f.Header.Get("Content-Type") != "text/event-stream" {
		t.Error(f.Header, got)
	}
	if err := s.http.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if rest, _ := io.ReadAll(f.in); !strings.Contains(string(rest), "event: end\ndata: {\"event\":\"end\",\"status\":503") {
		t.Errorf("at the end: %s", rest)
	}
}

func TestFeedRefusals(t *testing.T) {
	s := newFeedServer(t)
	s.run("CONFIG SET repl-backlog-size 64kb", "SET a 1")
	cursor := s.open("from=0").change().Cursor
	refused := func(query string, status int, text string) feedEvent {
		t.Helper()
		f := s.open(query)
		e := f.next()
		if f.StatusCode != status || !strings.Contains(e.Error, text) {
			t.Errorf("%s: %d %+v", query, f.StatusCode, e)
		}
		return e
	}
	for _, query := range []string{"from=", "from=x", "from=-1", "from=a.1.2", "from=a.0.0.1", "from=1&from=2", "type=x", "db=16", "format=xml", "form=1", "prefix=%zz"} {
		refused(query, 400, "")
	}
	refused("from=1000", 409, "the log ends")
	refused("from=ffffffff.1", 409, "another cluster")
	refused("from="+cursor+"9", 409, "version")
	s.run(setCommand("k", strings.Repeat("x", 100_000)), "SET b 2")
	until(t, "room in the journal", func() bool { return s.Exports().Oldest() >= 2 })
	oldest := refused("from="+cursor, 410, "GET /backup").Oldest
	for s.Exports().Counts().Readers < export.MaxReaders {
		if f := s.open("from=" + oldest); f.StatusCode != 200 {
			t.Fatal(f.Status)
		}
	}
	refused("", 503, "64 readers")
}

// The feed ends when the state is replaced, as by a snapshot from the leader.
func TestFeedEndsAtAGap(t *testing.T) { simulate(t, testFeedEndsAtAGap) }

func testFeedEndsAtAGap(t *testing.T) {
	s := newFeedServer(t)
	f := s.open("")
	s.fake.machine.EnableBacklog(1 << 20)
	if e := f.change(); e.Event != "end" || e.Status != 410 || e.Oldest == "" {
		t.Errorf("%+v", e)
	}
}

func TestFeedDisconnectsSlowReader(t *testing.T) { simulate(t, testFeedDisconnectsSlowReader) }

func testFeedDisconnectsSlowReader(t *testing.T) {
	s := newFeedServer(t)
	s.run("CONFIG SET repl-backlog-size 1mb client-output-buffer-limit 'replica 0 1mb 0'")
	s.open("")
	for range 16 { // overflow the socket buffers
		s.run(setCommand("k", strings.Repeat("x", 2<<20)))
	}
	until(t, "the reader's end", func() bool { n := s.Exports().Counts(); return n.Readers == 0 && n.Slow == 1 })
}

func TestFeedEnforcesACL(t *testing.T) { simulate(t, testFeedEnforcesACL) }

func testFeedEnforcesACL(t *testing.T) {
	s := newFeedServer(t)
	s.run("ACL SETUSER u on >pw %R~mine* %W~other* +@read", "ACL SETUSER v on >pw ~* +get", "ACL SETUSER w on >pw ~* +dump")
	if f := s.open("", "Authorization", "Bearer v:pw"); f.StatusCode != 403 {
		t.Errorf("without permission: %s", f.Status)
	}
	u, w := s.open("", "Authorization", "Bearer u:pw"), s.open("", "Authorization", "Bearer w:pw")
	s.run("SET other secret", "SET mine v", "MSET mine 1 other secret", "COPY other mine2",
		`FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function() end)"`, "FLUSHDB")
	u.gets("0 [mine] [SET mine v]", "0 [mine] []", "0 [mine2] []", "0 [] [FLUSHDB]")
	s.run("ACL SETUSER u -dump", "SET mine later", "ACL SETUSER w resetpass >new")
	if e := u.change(); e.Status != 403 {
		t.Errorf("after revocation: %+v", e)
	}
	e := w.change()
	for e.Event == "change" {
		e = w.change()
	}
	if e.Status != 401 {
		t.Errorf("after the password has changed: %+v", e)
	}
}
