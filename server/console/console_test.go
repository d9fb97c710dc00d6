package console

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// passwords maps users to their passwords; an empty password accepts any.
type passwords map[string]string

func (p passwords) Open() bool { return p[defaultUser] == "" }

func (p passwords) Authenticate(_ string, logins ...system.Login) (string, error) {
	if want, ok := p[logins[0].User]; !ok || want != "" && want != logins[0].Password {
		return "", resp.ErrWrongPass
	}
	return logins[0].User, nil
}

func (p passwords) Fingerprint(user string) (string, bool) { return "#" + p[user], p[user] == "" }

// echo replies to each command with its name. tests/console covers real commands.
type echo struct{}

func (echo) Lookup(args [][]byte) *spec.Command { return &spec.Command{Name: string(args[0])} }

func (echo) Routes() bool { return false }

func (echo) Pipeline(_ context.Context, _ string, _ int, commands [][][]byte) (replies []resp.Value, _ error) {
	for _, args := range commands {
		replies = append(replies, resp.Value{Kind: resp.KindBulk, Str: args[0]})
	}
	return replies, nil
}

// Subscribe confirms the first subscription, sends one message and disconnects.
func (echo) Subscribe(context.Context, string, [][][]byte) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(">3\r\n+subscribe\r\n+c\r\n:1\r\n>3\r\n+message\r\n+c\r\n+last\r\n")), nil
}

// passedOn is the status of the wrapped API.
const passedOn = http.StatusTeapot

// send serves a request such as "POST http://host/path". headers alternates names and values.
func send(o Options, line, body string, headers ...string) *httptest.ResponseRecorder {
	if o.Executor = (echo{}); o.Denies == nil {
		o.Denies = func(string) bool { return false }
	}
	method, url, _ := strings.Cut(line, " ")
	r := httptest.NewRequest(method, url, strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	New(o).Wrap(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(passedOn) })).ServeHTTP(w, r)
	return w
}

func TestAccess(t *testing.T) {
	open := Options{Users: passwords{"alice": "secret", "guest": ""}, Advertised: "node1.internal:8080"}
	locked, listed, secure, protected := open, open, open, open
	locked.Users = passwords{defaultUser: "secret"}
	listed.Hosts = []string{"Console.Example"}
	secure.Secure = true
	protected.Denies = func(string) bool { return true }
	const session, login = "/console/api/session", "/console/api/login"
	own := func(more ...string) []string { return append([]string{sessionHeader, noSession}, more...) }
	html := []string{"Accept", "text/html,*/*"}
	const backup, firefox = "GET http://any.example/backup", "Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/140.0"
	for _, c := range []struct {
		name       string
		o          Options
		line, body string
		headers    []string
		want       int
	}{
		{"a browser gets the page", locked, "GET http://any.example/", "", html, 200},
		{"curl gets the API's answer", open, "GET http://localhost/", "", []string{"Accept", "*/*"}, passedOn},
		{"a browser gets the API's routes", open, "GET http://localhost/status", "", html, passedOn},
		{"an asset", locked, "GET http://localhost/console/js/main.js", "", nil, 200},
		{"a directory", open, "GET http://localhost/console/js", "", nil, 404},
		{"a path outside the assets", open, "GET http://localhost/console/../console.go", "", nil, 404},
		{"protected mode", protected, "POST http://localhost" + session, "", own(), passedOn},

		{"an open node", open, "POST http://localhost:9999" + session, "", own(), 200},
		{"an IPv6 address", open, "POST http://[::1]:8080" + session, "", own(), 200},
		{"the advertised name", open, "POST http://NODE1.internal.:80" + session, "", own(), 200},
		{"a listed name", listed, "POST http://console.example" + session, "", own(), 200},
		{"any name over TLS", secure, "POST http://any.example" + session, "", own(), 200},
		{"an unknown name", open, "POST http://localhost.any.example" + session, "", own(), 403},
		{"an unknown name behind a proxy", open, "POST http://127.0.0.1" + session, "", own("Origin", "http://any.example"), 403},
		{"a listed name behind a proxy", listed, "POST http://127.0.0.1" + session, "", own("Origin", "https://console.example"), 200},
		{"an opaque origin", open, "POST http://127.0.0.1" + session, "", own("Origin", "null"), 403},
		{"a password under an unknown name", open, "POST http://any.example" + login, `{"user":"alice","password":"secret"}`, own(), 200},
		{"nopass under an unknown name", open, "POST http://any.example" + login, `{"user":"guest","password":"x"}`, own(), 403},
		{"the API once names are listed", listed, "GET http://any.example/key/k", "", nil, 403},
		{"the API under a listed name", listed, "GET http://console.example/key/k", "", nil, passedOn},

		{"a browser's read", open, backup, "", []string{"User-Agent", firefox}, 403},
		{"a browser's write", open, "PUT http://any.example/key/a", "v", []string{"Origin", "http://any.example"}, 403},
		{"fetch metadata", open, backup, "", []string{"Sec-Fetch-Site", "same-origin"}, 403},
		{"a page that sets its agent", open, backup, "", []string{"User-Agent", "curl/8", "Accept-Language", "", "Accept-Encoding", "gzip"}, 403},
		{"a browser as a nopass user", locked, backup, "", []string{"User-Agent", firefox, "Authorization", "Bearer guest:x"}, 403},
		{"a browser with a password", locked, backup, "", []string{"User-Agent", firefox, "Authorization", "Bearer default:secret"}, passedOn},
		{"a browser under a known name", open, "GET http://node1.internal/backup", "", []string{"User-Agent", firefox}, passedOn},
		{"an uptime monitor", open, "GET http://any.example/readyz", "", []string{"User-Agent", firefox}, passedOn},
		{"curl", open, backup, "", []string{"User-Agent", "curl/8", "Accept", "*/*"}, passedOn},
		{"Node's fetch", open, backup, "", []string{"Accept-Language", "*", "Accept-Encoding", "gzip", "Sec-Fetch-Mode", "cors"}, passedOn},
		{"PowerShell", open, backup, "", []string{"User-Agent", "Mozilla/5.0 (Windows NT 10.0) WindowsPowerShell/5.1"}, passedOn},

		{"a form", open, "POST http://localhost" + session, "", nil, 403},
		{"another site", open, "POST http://localhost" + session, "", own("Sec-Fetch-Site", "same-site"), 403},
		{"a preflight", open, "OPTIONS http://localhost" + session, "", nil, 405},
		{"no login", locked, "POST http://localhost/console/api/run", `{"commands":[["UElORw=="]]}`, own(), 401},
		{"an unknown token", open, "POST http://localhost" + session, "", []string{sessionHeader, "stale"}, 401},
		{"a wrong password", locked, "POST http://localhost" + login, `{"password":"x"}`, own(), 401},
		{"a huge login", locked, "POST http://localhost" + login, `{"password":"` + strings.Repeat("x", maxLoginBytes), own(), 413},
		{"a subscription", open, "POST http://localhost" + subscribe, oneChannel, own(), 200},
		{"a subscription without a login", locked, "POST http://localhost" + subscribe, oneChannel, own(), 401},
		{"a subscription from a form", open, "POST http://localhost" + subscribe, oneChannel, nil, 403},
		{"a subscription under an unknown name", open, "POST http://any.example" + subscribe, oneChannel, own(), 403},
		{"no subscription", open, "POST http://localhost" + subscribe, `{}`, own(), 400},
		{"too many subscriptions", open, "POST http://localhost" + subscribe, `{"subscriptions":[{}` + strings.Repeat(",{}", maxSubscriptions) + `]}`, own(), 400},
		{"a long channel", open, "POST http://localhost" + subscribe, `{"subscriptions":[{"name":"` + strings.Repeat("AAAA", maxChannelBytes) + `"}]}`, own(), 400},
		{"an empty command", open, "POST http://localhost/console/api/run", `{"commands":[[]]}`, own(), 400},
	} {
		w := send(c.o, c.line, c.body, c.headers...)
		if w.Code != c.want {
			t.Errorf("%s: got %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
		if w.Header().Get("WWW-Authenticate") != "" || w.Header().Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s: got headers %v, want no password prompt and no CORS", c.name, w.Header())
		}
	}
}

func TestSessionsExpire(t *testing.T) {
	now := time.Unix(0, 0)
	ss := sessions{now: func() time.Time { return now }}
	idle, busy := ss.add("a", ""), ss.add("a", "")
	for ; now.Before(time.Unix(0, 0).Add(maxAge)); now = now.Add(maxIdle) {
		if _, ok := ss.use(busy); !ok {
			t.Fatalf("a session in use ended at %v", now)
		}
		if now.Equal(time.Unix(0, 0).Add(2 * maxIdle)) {
			if _, ok := ss.use(idle); ok {
				t.Error("an idle session did not end")
			}
		}
		if _, ok := ss.peek(idle); ok != (now.Sub(time.Unix(0, 0)) <= maxIdle) {
			t.Errorf("at %v, peek reports %v for the idle session", now, ok)
		}
	}
	ss.use(busy)
	now = now.Add(time.Second)
	if _, ok := ss.use(busy); ok {
		t.Error("a session outlived maxAge")
	}
}

func TestSessionsAreBounded(t *testing.T) {
	ss := sessions{now: time.Now}
	other := ss.add("other", "")
	for range 2 * maxSessions {
		ss.add("busy", "")
	}
	if _, ok := ss.use(other); !ok || len(ss.list) != maxSessionsPerUser+1 {
		t.Errorf("got %d sessions, the other user's valid: %v; want %d, true", len(ss.list), ok, maxSessionsPerUser+1)
	}
	for i := range 2 * maxSessions {
		ss.add(fmt.Sprint(i), "")
	}
	if len(ss.list) != maxSessions {
		t.Errorf("got %d sessions, want %d", len(ss.list), maxSessions)
	}
}

func TestLargeRepliesAreTruncated(t *testing.T) {
	pairs := make([]resp.Value, 2*maxReplyValues)
	got := encodeReplies([]resp.Value{
		{Kind: resp.KindBulk, Str: make([]byte, maxReplyBytes+5)},
		{Kind: resp.KindMap, Elems: pairs},
		{Kind: resp.KindError, Str: []byte("ERR text")},
	})
	if got[0].Omitted != 5 {
		t.Errorf("omitted %d bytes, want 5", got[0].Omitted)
	}
	if n := len(got[1].Items); n > maxReplyValues || n%2 != 0 || n+got[1].Omitted != len(pairs) {
		t.Errorf("got %d items and %d omitted, want whole pairs within the limit", n, got[1].Omitted)
	}
	if string(got[2].Bytes) != "ERR text" {
		t.Errorf("got %q, want the whole error", got[2].Bytes)
	}
}

func TestAssetsAreSelfContained(t *testing.T) {
	forbidden := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|https?://[^w]|@import\s*[^\s{]`) // not JSDoc's @import {
	err := fs.WalkDir(assets, "assets", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := assets.ReadFile(name)
		if found := forbidden.Find(content); found != nil {
			t.Errorf("%s contains %q", name, found)
		}
		if contentTypes[path.Ext(name)] == "" {
			t.Errorf("%s has no content type", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func FuzzRun(f *testing.F) {
	f.Add(`{"db":1,"commands":[["R0VU","/w=="],["RkxVU0hBTEw="]],"confirmed":true}`, "http://localhost")
	f.Add(`{"commands":[["UkFGVC5OT0RF",null],null]}`, "http://[::1")
	f.Fuzz(func(t *testing.T, body, origin string) {
		w := send(Options{Users: passwords{}}, "POST http://localhost/console/api/run", body, sessionHeader, noSession, "Origin", origin)
		if w.Code >= 500 || !json.Valid(w.Body.Bytes()) {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}
