package httpapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// node is a fake node with an in-memory string map and configurable members.
type node struct {
	mu       sync.Mutex
	keys     map[string]string
	answer   func(args [][]byte) ([]byte, error) // if set, overrides the map
	leader   system.Member
	self     bool
	known    bool
	role     api.Role // leader if empty
	barrier  error
	stalled  bool
	member   error
	joined   api.JoinRequest
	left     []string
	password string // of the unrestricted default user; empty for none
	users    map[string]user
	denied   func(client string) bool // nil allows every client
	maxValue int64

	connections, bodies int // limits; 0 means a high default

	server *Server // set by start
}

// user is a non-default user.
type user struct {
	password string
	may      []string
}

func (n *node) Open() bool { return n.password == "" }

func (n *node) Authenticate(_ string, logins ...system.Login) (string, error) {
	for _, l := range logins {
		want, ok := n.password, l.User == "default"
		if u, known := n.users[l.User]; known {
			want, ok = u.password, true
		}
		if ok && (want == l.Password || l.User == "default" && want == "") {
			return l.User, nil
		}
	}
	return "", resp.ErrWrongPass
}

func (n *node) Author(ctx context.Context, _ string) (_ context.Context, err error) {
	if len(n.Members()) > 1 {
		if _, err = n.FollowerBarrier(ctx); isMoved(err) {
			err = nil
		}
	}
	return ctx, err
}

func (n *node) Permits(name string, words ...string) error {
	if u, ok := n.users[name]; ok && !slices.Contains(u.may, words[0]) {
		return resp.Error("NOPERM no " + words[0])
	}
	return nil
}

func (n *node) Do(_ context.Context, user string, args ...[]byte) (resp.Value, error) {
	reply, err := n.do(user, args)
	if err != nil {
		return resp.Value{}, err
	}
	return resp.Parse(reply)
}

func (n *node) DoAt(ctx context.Context, user string, level api.Level, args ...[]byte) (resp.Value, api.Reading, error) {
	reply, err := n.Do(ctx, user, args...)
	return reply, api.Reading{Kind: level.Kind, Age: level.Bound / 2}, err
}

// do returns the reply in RESP form.
func (n *node) do(user string, args [][]byte) ([]byte, error) {
	if err := n.Permits(user, string(args[0])); err != nil {
		return []byte("-" + err.Error() + "\r\n"), nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.answer != nil {
		return n.answer(args)
	}
	key := string(args[1])
	v, ok := n.keys[key]
	switch string(args[0]) {
	case "GET":
		if !ok {
			return []byte("$-1\r\n"), nil
		}
		return fmt.Appendf(nil, "$%d\r\n%s\r\n", len(v), v), nil
	case "SET":
		n.keys[key] = string(args[2])
		return []byte("+OK\r\n"), nil
	case "DEL":
		delete(n.keys, key)
		if ok {
			return []byte(":1\r\n"), nil
		}
		return []byte(":0\r\n"), nil
	}
	return nil, errors.New("unexpected command")
}

func (n *node) Leader() (system.Member, bool, bool)            { return n.leader, n.self, n.known }
func (n *node) FollowerBarrier(context.Context) (int64, error) { return 0, n.barrier }
func (n *node) CommitsStalled() bool                           { return n.stalled }
func (n *node) HungColdIO() time.Duration                      { return 0 }
func (n *node) SlowEntry() api.SlowEntry                       { return api.SlowEntry{} }
func (n *node) Members() []api.MemberStatus                    { return n.Status(context.Background()).Nodes }
func (n *node) Join(_ context.Context, r api.JoinRequest) error {
	n.joined = r
	return n.member
}
func (n *node) Leave(_ context.Context, id string) error {
	n.left = append(n.left, id)
	return n.member
}
func (n *node) ForceLeave(ctx context.Context, id string) error { return n.Leave(ctx, id+" by force") }
func (n *node) SafeToStop(context.Context) error                { return n.member }
func (n *node) Status(context.Context) api.Status {
	m := func(id string) system.Member {
		return system.Member{ID: id, Raft: id + ":8000", RESP: id + ":6379", HTTP: id + ":8080"}
	}
	role := api.Leader
	if n.role != "" {
		role = n.role
	}
	return api.Status{
		NodeID: "n1", ClusterID: "c", ClusterVersion: 2, Role: role, Term: 3, Leader: m("n1"), CommitIndex: 9, AppliedIndex: 9, LastLogIndex: 9,
		Nodes: []api.MemberStatus{
			{Member: m("n1"), Role: api.Leader, Reachable: true, MatchIndex: 9, Knows: 3},
			{Member: m("n2"), Role: api.Follower},
		},
	}
}

// checked returns an error if text contains bad.
func checked(text, bad string) error {
	if strings.Contains(text, bad) {
		return fmt.Errorf("%q cannot be", text)
	}
	return nil
}

// start serves a node and returns its address.
func start(t *testing.T, n *node) string {
	t.Helper()
	if n.keys == nil {
		n.keys = make(map[string]string)
	}
	if n.maxValue == 0 {
		n.maxValue = 1 << 20
	}
	s := New(Options{
		Executor: n, Cluster: n,
		Diagnose: func() diagnosis.Report {
			return diagnosis.Report{Verdict: diagnosis.Degraded, Findings: []diagnosis.Finding{{Code: diagnosis.Hot, Key: "secret"}}}
		},
		Metrics:        http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "metrics here") }),
		Denies:         func(client string) bool { return n.denied != nil && n.denied(client) },
		Users:          n,
		MaxValue:       func(key int) int64 { return n.maxValue - int64(key) },
		CheckID:        func(id string) error { return checked(id, " ") },
		CheckAddress:   func(addr string) error { return checked(addr, "nonsense") },
		MaxConnections: or(n.connections, 100), MaxBodies: int64(or(n.bodies, 1<<30)),
		Logger: slog.New(slog.DiscardHandler),
	})
	n.server = s
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ln) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		http.DefaultClient.CloseIdleConnections()
		if err := s.Shutdown(ctx); err != nil {
			t.Errorf("Shutdown: %v", err)
		}
		if err := <-ended; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return "http://" + ln.Addr().String()
}

// call makes one request and does not follow redirects. headers are "Name: value".
func call(t *testing.T, method, url, body string, headers ...string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	res, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	out, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res, strings.TrimSuffix(string(out), "\n")
}

// expect makes one request and checks status and body. If the expected body ends in "…",
// only its beginning must match.
func expect(t *testing.T, method, url, body string, status int, want string, headers ...string) *http.Response {
	t.Helper()
	res, got := call(t, method, url, body, headers...)
	start, partly := strings.CutSuffix(want, "…")
	if res.StatusCode != status || got != want && !(partly && strings.HasPrefix(got, start)) {
		t.Errorf("%s %s %q: got %d %s, want %d %s", method, url, body, res.StatusCode, got, status, want)
	}
	return res
}

// rawRequest sends a request verbatim; Go's client would clean the URL.
func rawRequest(t *testing.T, url, request string) *http.Response {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	io.WriteString(c, request)
	rec := httptest.NewRecorder()
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatalf("%q: %v", request, err)
	}
	rec.Code = res.StatusCode
	io.Copy(rec.Body, res.Body)
	return rec.Result()
}

func moved([][]byte) ([]byte, error) { return []byte("-MOVED 12706 127.0.0.1:6380\r\n"), nil }
