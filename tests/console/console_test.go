//go:build integration

package console

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

type reply struct {
	Type  string
	Bytes []byte
	Items []reply
}

func (r reply) String() string {
	if r.Items != nil {
		return fmt.Sprint(r.Items)
	}
	return r.Type + string(r.Bytes)
}

type response struct {
	status       int
	Error, Token string
	Replies      []reply
	Warnings     []struct{ Name string }
}

func (r response) String() string {
	switch {
	case r.Error != "":
		return fmt.Sprint(r.status, " ", r.Error)
	case r.Warnings != nil:
		return fmt.Sprint("confirm ", r.Warnings)
	}
	return fmt.Sprint(r.Replies)
}

// A page sends the requests that the console's pages send.
type page struct {
	t     *testing.T
	node  *proc.Node
	token string
}

func (p page) send(ctx context.Context, endpoint string, body any) *http.Response {
	p.t.Helper()
	text, err := json.Marshal(body)
	proc.Must(p.t, err)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.node.URL("/console/api/"+endpoint), bytes.NewReader(text))
	proc.Must(p.t, err)
	request.Header.Set("Console-Session", p.token)
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		p.t.Fatalf("%s: %v", text, err)
	}
	return answer
}

func (p page) post(endpoint string, body any) (r response) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), proc.Timeout)
	defer cancel()
	answer := p.send(ctx, endpoint, body)
	defer answer.Body.Close()
	proc.Must(p.t, json.NewDecoder(answer.Body).Decode(&r))
	r.status = answer.StatusCode
	return r
}

// run runs commands that are separated by semicolons.
func (p page) run(db int, confirmed bool, lines string) response {
	p.t.Helper()
	var commands [][][]byte
	for line := range strings.SplitSeq(lines, ";") {
		commands = append(commands, bytes.Fields([]byte(line)))
	}
	return p.post("run", map[string]any{"db": db, "confirmed": confirmed, "commands": commands})
}

func login(t *testing.T, n *proc.Node, user, password string) page {
	t.Helper()
	r := page{t, n, "none"}.post("login", map[string]string{"user": user, "password": password})
	if r.Token == "" {
		t.Fatalf("login of %s: %v", user, r)
	}
	return page{t, n, r.Token}
}

func TestCommandsAtARedirectingFollower(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	c.Leader().MustDo("ACL", "SETUSER", "app", "on", ">pw", "~app:*", "+@read", "+@write")
	admin, app := page{t, c.Follower(), "none"}, login(t, c.Follower(), "app", "pw")
	for _, step := range []struct {
		as          page
		db          int
		confirmed   bool
		lines, want string
	}{
		{admin, 0, false, "SET k \xff\x00; GET k; INCR k", "[+OK $\xff\x00 -ERR value is not an integer"},
		{admin, 2, false, "GET k; INCRBY n 9007199254740993", "[_ :9007199254740993]"},
		{admin, 0, false, "MULTI; HSET h a 1; HGETALL h; EXEC", "[+OK +QUEUED +QUEUED [:1 [$a $1]]]"},
		{admin, 0, false, "MULTI; SET abandoned 1", "[+OK +QUEUED]"},
		{admin, 0, false, "SET early 1; flushall", "confirm [{FLUSHALL}]"},
		{admin, 0, false, "SET early 1; MONITOR", "422 MONITOR needs a connection"},
		{admin, 0, false, "EXISTS abandoned early; EXISTS k", "[:0 :1]"},
		{admin, 0, false, "RAFT.NODE CLIENT KILL TYPE normal", "confirm [{CLIENT KILL}]"},
		{admin, 0, false, "RAFT.ONCE id 1 DEL k", "confirm [{DEL}]"},
		{admin, 0, true, "DEL k; BLPOP list 0", "[:1 _]"},
		{admin, 99, false, "SET k v", "409 ERR DB index is out of range"},
		{app, 0, false, "SET app:1 v; SET other v", "[+OK -NOPERM"},
		{app, 0, false, "HELLO", "[[$server"},
		{app, 0, false, "HELLO 2", "422 HELLO does not apply"},
		{app, 0, false, "RAFT.INSPECT EVENTS", "[-NOPERM"},
		{app, 1, false, "SET app:1 v", "409 NOPERM"},
		{admin, 2, true, "FLUSHDB", "[+OK]"},
	} {
		if got := step.as.run(step.db, step.confirmed, step.lines).String(); !strings.HasPrefix(got, step.want) {
			t.Errorf("%q: got %q, want %q", step.lines, got, step.want)
		}
	}
	if got := admin.run(0, false, "RAFT.INSPECT EVENTS").String(); strings.Count(got, "FLUSHDB") != 1 || !strings.Contains(got, `"user":"default","address":"127.`) {
		t.Errorf("got events %s, want one FLUSHDB with its client", got)
	}
}

func TestChangingAUserEndsItsSessions(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	const create = "ACL SETUSER u reset on >pw +ping"
	admin := page{t, n, "none"}
	for change, want := range map[string]int{
		"ACL SETUSER other on":     http.StatusOK,
		"ACL SETUSER u <pw >new":   http.StatusUnauthorized,
		"ACL SETUSER u off":        http.StatusUnauthorized,
		"ACL SETUSER u +get":       http.StatusUnauthorized,
		"ACL DELUSER u; " + create: http.StatusUnauthorized,
	} {
		admin.run(0, true, create)
		u := login(t, n, "u", "pw")
		admin.run(0, true, change)
		if got := u.run(0, false, "PING"); got.status != want {
			t.Errorf("after %s: got %v, want status %d", change, got, want)
		}
	}
	u := login(t, n, "default", "")
	u.post("logout", nil)
	if got := u.run(0, false, "PING"); got.status != http.StatusUnauthorized {
		t.Errorf("after a logout: got %v, want status 401", got)
	}
}

// Many commands were written for a client with a connection. None may hang, crash or go unanswered
// without one.
func TestEveryCommandIsAnswered(t *testing.T) {
	t.Parallel()
	p := page{t, proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout), "none"}
	var try func(commands []reply)
	try = func(commands []reply) {
		for _, info := range commands {
			words := strings.Split(string(info.Items[0].Bytes), "|")
			var arity int
			fmt.Sscan(strings.TrimPrefix(string(info.Items[1].Bytes), "-"), &arity)
			line := strings.Join(words, " ") + strings.Repeat(" 0", max(0, arity-len(words)))
			if r := p.run(0, false, line); len(r.Replies)+len(r.Warnings) != 1 && r.status != http.StatusUnprocessableEntity {
				t.Errorf("%s: %v", line, r)
			}
			try(info.Items[9].Items)
		}
	}
	try(p.run(0, false, "COMMAND").Replies[0].Items)
}

func TestEveryTypeHasAReadableName(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("../../server/console/assets/js/types.js")
	proc.Must(t, err)
	for _, name := range types.Table().Storage().Names() {
		if !strings.Contains(string(source), "['"+name+"', '") {
			t.Errorf("types.js has no label for %s", name)
		}
	}
}
