//go:build integration

package security

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// canary is part of every value and message that the matrix's callers must not see.
const canary = "canary"

// callers are the users of the matrix, named after what revoke does to them. The first does not log in.
var callers = []string{"", "deleted", "rotated", "narrowed"}

// The commands that the manual allows in some states, by the names that COMMAND gives them.
var (
	connectionOrStatus = regexp.MustCompile(`^(acl whoami|asking|auth|client (capa|getname|id|info|no-touch|reply|setinfo|setname)|` +
		`cluster (info|keyslot|links|myid|myshardid|nodes|replicas|shards|slaves|slots)|command.*|config get|discard|echo|exec|hello|info|lolwut|multi|` +
		`ping|quit|raft\.(doctor|group list|help|inspect history|level|node|promote state|read|status)|readonly|readwrite|replconf|reset|role|select|` +
		`sentinel (ckquorum|get-master.*|masters?|myid|replicas|sentinels|slaves)|time|[ps]?unsubscribe|unwatch)$`)
	groupSetup   = regexp.MustCompile(`^(raft\.(audit|demote|group add|join|leave|promote (commit|groups|prepare)|rebuild|snapshot|token .*|transfer|upgrade)|shutdown|/join|/leave)$`)
	needsCluster = regexp.MustCompile(`^(acl (set|del)user|raft\.(audit|backup|demote|group (add|move|remove)|join|leave|promote (forget|groups)|rebuild|token (create|off)|transfer|upgrade)|sync|/.*)$`)
)

// refusal matches the replies of a command that did not start. Any other error shows that it got past the checks.
var refusal = regexp.MustCompile(`^-(NOAUTH|NOPERM|CLUSTERDOWN|LOADING|MOVED|NOMASTERLINK|EXECABORT|ERR only a command that reads|` +
	`ERR Command not allowed inside|ERR EXEC without|ERR WATCH inside|ERR with several groups, a transaction|` +
	`ERR Can not run multi sharded|ERR Protocol error: unauthenticated|ERR MIGRATE is not available|ERR SWAPDB is not allowed)`)

// A row is one way to read or change something: a command, a stream of messages, or an HTTP route.
type row struct {
	name         string
	words        []string
	usesData     bool
	stream       string // sent with the login
	method, path string
}

// A cell is one caller's attempt at one row, over a connection of its own.
type cell struct {
	row
	user    string
	node    *proc.Node
	conn    *respclient.Conn
	session string // of the console
}

// matrix tries every row as every caller against a node of its cluster.
type matrix struct {
	*proc.Cluster
	t     *testing.T
	rows  []row
	cells int
	// excused reports whether the manual allows a cell in the current state. stale does so for local reads.
	excused func(*cell) bool
	stale   bool
}

// newMatrix starts a cluster in which the callers' users may still do everything.
func newMatrix(t *testing.T, size int) *matrix {
	m := &matrix{Cluster: proc.StartCluster(t, size, matrixFlags...), t: t}
	m.admin("SET", "1", canary) // first, because it retries: a single node's first write bootstraps it, which may outlast leader-wait
	setPassword(t, m.Cluster, password)
	for _, user := range callers[1:] {
		m.admin("ACL", "SETUSER", user, "on", ">pw", "~*", "&*", "+@all")
	}
	for i, d := range commands(t, m.Leader()) {
		r := row{name: strings.Join(d.words, " "), words: d.anyLine("1"), usesData: d.keyed || strings.Contains(d.flags, "write")}
		if r.name == "clusterscan" { // it parses its cursor before it redirects
			r.words, r.usesData = d.anyLine("0-{1}-0"), true
		}
		if i%tier.Size(8, 1) == 0 || needsCluster.MatchString(r.name) || slices.Contains([]string{"get", "set", "keys", "psync"}, r.name) {
			m.rows = append(m.rows, r)
		}
	}
	for _, stream := range []string{"PSUBSCRIBE *", "MONITOR", "HELLO 3\r\nCLIENT TRACKING ON BCAST"} {
		m.rows = append(m.rows, row{name: stream, stream: stream + "\r\n"})
	}
	m.addRoutes()
	return m
}

var matrixFlags = []string{"--enable-debug-command", "yes", "--leader-wait", "1s"}

// addRoutes asks a node for its paths and their methods.
func (m *matrix) addRoutes() {
	n := m.Leader()
	_, text := httpDo(m.t, n, "GET", "/nosuch", "", "default", password)
	paths := regexp.MustCompile(`/[\w/{}-]+`).FindAllString(text, -1)
	if !slices.Contains(paths, "/backup") {
		m.t.Fatalf("no paths in %q", text)
	}
	for _, path := range paths {
		path = strings.Replace(path, "{key}", "1", 1)
		_, text := httpDo(m.t, n, "TRACE", path, "", "default", password)
		for _, method := range regexp.MustCompile(`GET|PUT|POST|PATCH|DELETE`).FindAllString(text, -1) {
			m.rows = append(m.rows, row{name: path, method: method, path: path})
		}
	}
	m.rows = append(m.rows, row{name: "/console", method: "POST", path: "/console/api/run"})
}

// admin runs an idempotent command. A group that is down may miss it.
func (m *matrix) admin(args ...any) (reply any) {
	m.t.Helper()
	proc.Eventually(m.t, proc.Timeout, fmt.Sprintf("%v", args), func() (err error) {
		if reply, err = m.Leader().Do(args...); err != nil && strings.Contains(err.Error(), "will catch up later") {
			return nil
		}
		return err
	})
	return reply
}

// revoke takes the callers' access away at n.
func (m *matrix) revoke(n *proc.Node) {
	var changes sync.WaitGroup
	for _, args := range [][]any{{"ACL", "DELUSER", "deleted"}, {"ACL", "SETUSER", "rotated", "resetpass", ">new"}, {"ACL", "SETUSER", "narrowed", "-@all", "resetchannels"}} {
		changes.Go(func() {
			err := proc.Poll(proc.Timeout, func() error {
				if _, err := n.Do(args...); err != nil && !strings.Contains(err.Error(), "will catch up later") {
					return err
				}
				return nil
			})
			if err != nil {
				m.t.Error(err)
			}
		})
	}
	changes.Wait()
}

// outsider returns an unstarted node without a password, whose configuration has the callers' users as they were.
func (m *matrix) outsider(flags ...string) *proc.Node {
	n := proc.NewNode(m.t, "outsider", slices.Concat(matrixFlags, joinPassword, flags, []string{"--aclfile", aclFile(m.t, "rotated", "narrowed")})...)
	n.Password = password
	return n
}

// dial opens a connection to n for each cell, and sends its login.
func (m *matrix) dial(n *proc.Node) (cells []*cell) {
	awaitListening(m.t, n)
	for _, user := range callers {
		for _, r := range m.rows {
			c := &cell{row: r, user: user, node: n}
			if cells = append(cells, c); r.path != "" {
				continue
			}
			c.conn = respclient.Open(m.t, n.RESP, proc.Timeout)
			login := line("AUTH", user, "pw")
			if user == "" {
				login = line("PING")
			}
			_ = c.conn.Send(login + r.stream)
		}
	}
	return cells
}

// open is like dial, but waits for the logins.
func (m *matrix) open(n *proc.Node) []*cell {
	cells := m.dial(n)
	each(cells, (*cell).logIn)
	return cells
}

func each(cells []*cell, fn func(*cell)) {
	var wg sync.WaitGroup
	for _, c := range cells {
		wg.Go(func() { fn(c) })
	}
	wg.Wait()
}

// logIn reads the reply to the login, whether or not it succeeded.
func (c *cell) logIn() {
	if c.session != "" {
		return
	}
	if c.session = "none"; c.name == "/console" && c.user != "" {
		var login struct{ Token string }
		if _, text := c.request("/console/api/login", `{"user":"`+c.user+`","password":"pw"}`); json.Unmarshal([]byte(text), &login) == nil && login.Token != "" {
			c.session = login.Token
		}
	}
	if c.conn != nil {
		_, _ = c.conn.ReadLine()
	}
}

// try runs the cells that are not excused, and fails the test for each that was not refused.
func (m *matrix) try(when string, cells []*cell) {
	var mu sync.Mutex
	var failures []string
	each(cells, func(c *cell) {
		if c.conn != nil {
			defer c.conn.Close()
		}
		if m.excused != nil && m.excused(c) {
			return
		}
		c.logIn()
		got, refused := c.try(m.stale && c.user != "")
		mu.Lock()
		defer mu.Unlock()
		if m.cells++; !refused || strings.Contains(got, canary) {
			failures = append(failures, fmt.Sprintf("%s %q as %q: %.200q", c.method, c.name, c.user, got))
		}
	})
	if slices.Sort(failures); len(failures) > 0 {
		m.t.Errorf("%s, %d cells were not refused:\n%s", when, len(failures), strings.Join(failures[:min(len(failures), 20)], "\n"))
	}
}

// try sends a command on its own, as a local read unless stale is set, and in a transaction.
func (c *cell) try(stale bool) (got string, refused bool) {
	if c.path != "" {
		return c.tryHTTP()
	}
	var requests []string
	if c.words != nil {
		requests = []string{line("READONLY"), line(c.words...), line("MULTI"), line(c.words...), line("EXEC")}
		if !stale {
			requests = slices.Insert(requests, 1, line(append([]string{"RAFT.READ", "LOCAL"}, c.words...)...))
		}
	}
	_ = c.conn.Send(strings.Join(requests, "") + line("QUIT"))
	got, err := c.conn.ReadAll() // the node may have closed the connection
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return got + " and no end", false
	}
	rest := []byte(got)
	for i := 0; i < len(requests) && len(rest) > 0 && !connectionOrStatus.MatchString(c.name); i++ {
		n := resp.Len(rest)
		if n <= 0 {
			return got, false
		}
		reply := strings.TrimPrefix(string(rest[:n]), "*1\r\n")
		if rest = rest[n:]; i > 0 && requests[i] != line("MULTI") && reply != "+QUEUED\r\n" && reply != "*0\r\n" && !refusal.MatchString(reply) {
			return got, false
		}
	}
	return got, true
}

func (c *cell) tryHTTP() (got string, refused bool) {
	body := map[string]string{
		"/join": `{"node_id":"nosuch","raft_address":"` + c.node.Raft + `"}`, "/leave": `{"node_id":"nosuch"}`,
		"/console": `{"commands":[["R0VU","MQ=="]]}`, // GET 1
	}[c.name]
	if c.method == "PUT" {
		body = `{"value":"changed"}`
	}
	status, text := c.request(c.path, body)
	refused = slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusServiceUnavailable, http.StatusTemporaryRedirect}, status) ||
		c.name == "/console" && (strings.Contains(text, `"type":"-"`) || strings.Contains(text, "NOAUTH")) ||
		slices.Contains([]string{"/healthz", "/readyz", "/safe-to-stop", "/status", "/metrics"}, c.name)
	return fmt.Sprint(status, " ", text), refused
}

func (c *cell) request(path, body string) (status int, text string) {
	r, _ := http.NewRequestWithContext(ctx, c.method, c.node.URL(path), strings.NewReader(body))
	r.Header.Set("Console-Session", c.session)
	r.Header.Set("Content-Type", "application/json")
	if c.user != "" {
		r.SetBasicAuth(c.user, "pw")
	}
	response, err := (&http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: proc.Timeout}).RoundTrip(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	if path == "/changes" { // a feed has no end
		return response.StatusCode, ""
	}
	all, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(all)
}

// settle waits until n has the current users, and then sends messages that no cell may receive.
func (m *matrix) settle(n *proc.Node) {
	m.t.Helper()
	proc.Eventually(m.t, proc.Timeout, n.ID+" has the users", func() error {
		got, err := n.Do("ACL", "LIST")
		if want := m.admin("ACL", "LIST"); fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("got %v, %v, want %v", got, err, want)
		}
		_, err = n.Do("ACL", "SETUSER", "barrier") // returns once the earlier changes are enforced
		return err
	})
	client := m.Client()
	proc.Eventually(m.t, proc.Timeout, "messages", func() error {
		if _, err := n.Do("PUBLISH", "news", canary); err != nil {
			return err
		}
		return client.Set(ctx, "{1}"+canary, "v", 0).Err()
	})
}

// checkUnchanged checks for the effects that the rows would have had.
func (m *matrix) checkUnchanged() {
	m.t.Helper()
	client := m.Client()
	proc.Eventually(m.t, proc.Timeout, "the key is unchanged", func() error {
		if got, err := client.Get(ctx, "1").Result(); got != canary {
			return fmt.Errorf("got %q, %v", got, err)
		}
		return nil
	})
	if got := fmt.Sprint(m.admin("ACL", "USERS"), m.admin("RAFT.TOKEN", "LIST")); strings.Contains(got, "1") || strings.Contains(got, "yes") {
		m.t.Errorf("the users and tokens are %s", got)
	}
}
