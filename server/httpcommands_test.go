package server

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/httpapi"
)

// An httpCase is a POST with headers as pairs of name and value. want is the start of the status and the body.
type httpCase struct {
	path, body, want string
	headers          []string
}

func (s *testServer) post(cases ...httpCase) {
	s.t.Helper()
	api := httpapi.New(httpapi.Options{
		Commands: s.NewLocal(), Users: s.Server, Denies: func(string) bool { return false }, MaxBodies: 8 << 20, Logger: slog.New(slog.DiscardHandler),
	})
	for _, c := range cases {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", cmp.Or(c.path, "/"), strings.NewReader(c.body))
		for i := 0; i < len(c.headers); i += 2 {
			r.Header.Set(c.headers[i], c.headers[i+1])
		}
		api.ServeHTTP(w, r)
		if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, c.want) {
			s.t.Errorf("%s %.200s: got %.300s, want %.300s", c.path, c.body, got, c.want)
		}
	}
}

func TestCommandsOverHTTP(t *testing.T) {
	const script = `"#!lua flags=allow-key-locking\nreturn redis.call('INCR', KEYS[1])"`
	long := strings.Repeat(`["INCR","long"],`, 5000) + `["DEL","long"]`
	var counted strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&counted, `{"result":%d},`, i+1)
	}
	newTestServer(t).post(
		httpCase{body: `["SET","k",1]`, want: `200 {"result":"OK"}`},
		httpCase{body: `["LPOP","k"]`, want: `400 {"error":"WRONGTYPE`},
		httpCase{body: `["BLPOP","none",0]`, want: `200 {"result":null}`},
		httpCase{body: `["EVAL",` + script + `,1,"k"]`, want: `200 {"result":2}`},
		httpCase{"/pipeline", `[["INCR","k"],["GET",null],["PING"],["HSET","h","f",true],["HGETALL","h"]]`,
			`200 [{"result":3},{"error":"ERR an argument must be a string, a number or a boolean"},{"result":"PONG"},{"result":1},{"result":["f","true"]}]`, nil},
		httpCase{"/pipeline", "[" + long + "]", "200 [" + counted.String() + `{"result":1}]`, nil},
		httpCase{"/multi-exec", `[["INCR","k"],["INCR","h"],["ECHO","x"]]`,
			`200 [{"result":4},{"error":"WRONGTYPE Operation against a key holding the wrong kind of value"},{"result":"x"}]`, nil},
		httpCase{"/multi-exec", `[["INCR","k"],["NOSUCH"],["INCR","k"]]`, `400 {"error":"ERR unknown command`, nil},
		httpCase{"/multi-exec", `[["INCR","k"],["EXEC"],["INCR","k"]]`, `400 {"error":"EXECABORT Transaction discarded because of: EXEC is not available over HTTP`, nil},
		httpCase{body: `["GET","k"]`, want: `200 {"result":"NA=="}`, headers: []string{"Upstash-Encoding", "base64", "Read-Level", "local"}},
	)
}

func TestCommandsOverHTTPKeepNoConnectionState(t *testing.T) {
	s := newTestServer(t)
	for _, command := range []string{
		`"SELECT",1`, `"multi"`, `"WATCH","k"`, `"SUBSCRIBE","c"`, `"MONITOR"`, `"PSYNC","?",-1`, `"HELLO",3`, `"CLIENT","REPLY","OFF"`, `"RAFT.NODE","CLIENT","REPLY","OFF"`, `"QUIT"`,
	} {
		s.post(httpCase{body: "[" + command + "]", want: `400 {"error":"ERR `})
	}
	s.post(httpCase{body: `["RAFT.IDEMPOTENT","0123456789abcdef","SET","k","v"]`, want: `400 {"error":"ERR RAFT.IDEMPOTENT is not available`})
}

func TestCommandsOverHTTPAreChecked(t *testing.T) {
	s := newTestServer(t)
	s.dial().roundTrip("ACL SETUSER app on >pw ~a:* +set +get\r\nCONFIG SET proto-max-bulk-len 1mb\r\nCONFIG SET requirepass root\r\n", "+OK\r\n+OK\r\n+OK\r\n")
	app, root := []string{"Authorization", "Bearer app:pw"}, []string{"Authorization", "Bearer root"}
	s.post(
		httpCase{"/", `["SET","a:1","v"]`, "401", nil},
		httpCase{"/", `["SET","a:1","v"]`, "401", []string{"Authorization", "Bearer app:wrong"}},
		httpCase{"/", `["SET","a:1","v"]`, "403", append([]string{"Origin", "http://elsewhere.test"}, app...)},
		httpCase{"/pipeline", `[["SET","a:1","v"]]`, "403", append([]string{"Sec-Fetch-Site", "same-site"}, app...)},
		httpCase{"/", `["SET","a:1","v"]`, "501", append([]string{"Idempotency-Key", "x"}, app...)},
		httpCase{"/?_token=root", `["SET","a:1","v"]`, "400", app},
		httpCase{"/multi-exec", `[["SET","a:1","v"]]`, `403 {"error":"NOPERM`, app}, // without MULTI, nothing may run
		httpCase{"/", `["SET","a:1","` + strings.Repeat("x", 1<<20+1) + `"]`, `400 {"error":"ERR Protocol error: invalid bulk length"}`, app},
		httpCase{"/", `["DEL"` + strings.Repeat(",1", 1<<20) + `]`, `400 {"error":"ERR Protocol error: invalid multibulk length"}`, root},
		httpCase{"/", strings.Repeat(" ", 9<<20), "413", root},
		httpCase{"/pipeline", `[["GET","a:1"],["GET","b"],["SET","a:1","v"]]`, `200 [{"result":null},{"error":"NOPERM`, app},
		httpCase{"/", `["GET","a:1"]`, `200 {"result":"v"}`, root},
		httpCase{"/", `["CONFIG","SET","client-output-buffer-limit","normal 100 0 0"]`, "200", root},
		httpCase{"/", `["ECHO","` + strings.Repeat("x", 100) + `"]`, `500 {"error":"UNKNOWN the replies exceed`, root},
	)
}
