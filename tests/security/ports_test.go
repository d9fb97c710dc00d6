//go:build integration

package security

import (
	"context"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// withoutCredentials lists all that a client without credentials may get from a cluster with a password, and why.
var withoutCredentials = map[string]string{
	"auth":                "it logs in",
	"hello":               "it logs in, and otherwise fails",
	"quit":                "it only closes the connection",
	"reset":               "it only logs out",
	"/healthz":            "probes send no credentials, and get one word",
	"/readyz":             "likewise",
	"/safe-to-stop":       "likewise, for a preStop hook",
	"/ as a page":         "the console's login form is the same on all nodes",
	"/console/api/logout": "it ends only the session that the caller names",
}

// A port is a listener of a node.
type port struct {
	setting       string
	network, addr string
	node          *proc.Node
}

func (p port) String() string { return p.setting + " of " + p.node.ID }

// peerPorts holds the checks of the ports that are not for clients, by setting. Any other port gets tryClientPort.
var peerPorts = map[string]func(*testing.T, *observer, port){
	"raft-addr": tryRaftPort,
}

// TestEveryPortNeedsCredentials opens every port that a node declares, and tries every command and every HTTP route on
// them without credentials. A new port, command or route needs no change here, unless it is to be public. The test
// then tries malformed paths, wrong passwords and the wrong protocol.
func TestEveryPortNeedsCredentials(t *testing.T) {
	t.Parallel()
	settings, portsOf := portSettings(t), map[*proc.Node][]port{}
	var nodes []*proc.Node
	for _, id := range []string{"node1", "node2", "node3"} {
		n := proc.NewNode(t, id)
		n.Env, n.Password = []string{"RAFTKV_REQUIREPASS=" + password}, password
		nodes, portsOf[n] = append(nodes, n), openPorts(t, n, settings)
	}
	w := observe(t, proc.StartClusterOf(t, nodes...))
	for _, setting := range settings {
		w.attack(t, byStranger, setting, func(t *testing.T) (string, string) {
			try := peerPorts[setting]
			if try == nil {
				try = tryClientPort
			}
			for _, n := range entryNodes(w) {
				try(t, w, portsOf[n][slices.Index(settings, setting)])
			}
			return "every request that the port knows, leader and follower", "refused, except " + strings.Join(slices.Sorted(maps.Keys(withoutCredentials)), ", ")
		})
	}
	w.attack(t, byStranger, "undeclared ports", func(t *testing.T) (string, string) {
		for n, declared := range portsOf {
			var want []string
			for _, p := range declared {
				if p.network == "tcp" {
					want = append(want, p.addr)
				}
			}
			slices.Sort(want)
			if got := listening(t, n.PID()); !slices.Equal(got, want) {
				t.Errorf("%s listens on %v, want %v", n.ID, got, want)
			}
		}
		return "/proc/PID/fd and /proc/net: every socket that a node listens on", "none"
	})
	w.unauthenticatedRequests(t)
	w.wrongUsers(t)
	w.crossProtocol(t)
}

// portSettings returns the names of the settings that open a port.
func portSettings(t *testing.T) []string {
	t.Helper()
	cmd := exec.Command(proc.Build(t), "config", "--node-id", "node1")
	cmd.Env = proc.Environ()
	out, err := cmd.Output()
	proc.Must(t, err)
	settings := regexp.MustCompile(`(?m)^\S+(-addr|socket)\b`).FindAllString(string(out), -1)
	if !slices.Contains(settings, "metrics-addr") || !slices.Contains(settings, "unixsocket") {
		t.Fatalf("the ports are %v", settings)
	}
	return settings
}

// openPorts configures an unstarted node to open a port for each setting, and returns the ports in that order.
func openPorts(t *testing.T, n *proc.Node, settings []string) (opened []port) {
	t.Helper()
	dir, err := os.MkdirTemp("", "") // t.TempDir may be too long for a socket's path
	proc.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	for _, setting := range settings {
		p := port{setting, "tcp", map[string]string{"raft-addr": n.Raft, "resp-addr": n.RESP, "http-addr": n.HTTP}[setting], n}
		if p.addr == "" {
			if strings.HasSuffix(setting, "socket") {
				p.network, p.addr = "unix", filepath.Join(dir, setting)
			} else {
				p.addr = ports.Free(t)
			}
			n.Flags = append(slices.Clip(n.Flags), "--"+setting, p.addr)
		}
		opened = append(opened, p)
	}
	return opened
}

func (p port) dial(t *testing.T) *client {
	t.Helper()
	conn, err := net.Dial(p.network, p.addr)
	proc.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	// A failed login would cost a read barrier.
	return &client{Conn: respclient.New(conn, proc.Timeout), t: t, ask: line("AUTH", mark, mark, mark), end: "-ERR syntax error\r\n"}
}

// tryClientPort finds out which protocol a port speaks, and tries all its requests.
func tryClientPort(t *testing.T, w *observer, p port) {
	c := p.dial(t)
	proc.Must(t, c.Send(line("PING")))
	switch greeting, err := c.ReadLine(); {
	case greeting == noAuth:
		tryCommands(t, p, commands(t, w.leader))
	case strings.HasPrefix(greeting, "HTTP/"):
		tryRoutes(t, p)
	default:
		t.Errorf("%v answers PING with %q, %v: it needs no password, or needs a row in peerPorts", p, greeting, err)
	}
}

// onlyRefusals matches the replies to commands that have not run. A Sentinel port knows only a few commands.
var onlyRefusals = regexp.MustCompile(`^(-((EXECABORT Transaction discarded because of: )?NOAUTH |ERR unknown command ).*\r\n)+$`)

func tryCommands(t *testing.T, p port, list []declared) {
	var closed [][]string
	for _, d := range list {
		name, words := strings.Join(d.words, " "), d.anyLine("key1")
		if withoutCredentials[name] == "" {
			closed = append(closed, words)
			continue
		}
		c := p.dial(t) // the command may close it
		proc.Must(t, c.Send(line(words...)+line("GET", "key1")+line("QUIT")))
		if got, _ := c.ReadAll(); got == "" || strings.Contains(got, "value1") || strings.Contains(got, "MOVED") {
			t.Errorf("GET after %s on %v: %q", name, p, got)
		}
	}
	eachForm(func(f form) {
		if f.name == "in RESP3" { // HELLO itself requires authentication
			return
		}
		c := p.dial(t)
		for _, words := range closed {
			if got := c.send(f.raw(words)); !onlyRefusals.MatchString(got) {
				t.Errorf("%s on %v, %s: %q", words, p, f.name, got)
			}
		}
	})
}

func tryRoutes(t *testing.T, p port) {
	transport := &http.Transport{
		DisableKeepAlives: true, ResponseHeaderTimeout: proc.Timeout,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, p.network, p.addr)
		},
	}
	requests := apiRequests(t, p.node)
	for _, path := range pathsIn(t, p.node, httpRequest{method: "POST", path: "/console/api/nosuch"}, "/console/api/run") {
		requests = append(requests, httpRequest{"POST", path, `{"commands":[["R0VU","a2V5MQ=="]]}`}) // GET key1
	}
	for _, r := range requests {
		for _, accept := range []string{"*/*", "text/html"} {
			for _, method := range []string{"GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"} {
				name := r.path
				if name == "/" && accept == "text/html" && (method == "GET" || method == "HEAD") {
					name += " as a page"
				}
				status, text := httpRequest{method, r.path, r.body}.send(t, transport, "localhost", "Accept: "+accept, "Console-Session: none")
				refused := status == http.StatusUnauthorized || status == http.StatusMethodNotAllowed && method != r.method ||
					status == http.StatusNotFound && (method == "HEAD" || strings.Contains(text, "this port serves only"))
				if !refused && withoutCredentials[name] == "" || strings.Contains(text, "value1") {
					t.Errorf("%s %s on %v: %d %.200q", method, name, p, status, text)
				}
			}
		}
	}
}
