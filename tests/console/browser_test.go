//go:build integration

package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// scriptTimeout only ends a script that hangs. Each wait in a script has its own, shorter timeout.
const scriptTimeout = 15 * time.Minute

// browse runs a script from testdata. It gets settings as JSON.
//
// The calling test must not be parallel. Playwright starts a browser with setsid, so Linux's autogroup scheduling gives
// each browser as much CPU as all nodes, scripts and other tests together. Several browsers would starve those.
func browse(t *testing.T, script string, settings map[string]any) {
	t.Helper()
	chromium, err := exec.LookPath("chromium-headless-shell") // it takes half the CPU time of the full browser
	if err != nil {
		chromium, err = exec.LookPath("chromium")
	}
	if err != nil {
		t.Fatalf("%v; run make deps", err)
	}
	built, err := filepath.Abs("../../.build")
	proc.Must(t, err)
	t.Setenv("NODE_PATH", filepath.Join(built, "console/node_modules")) // panics in a parallel test
	t.Setenv("NODE_COMPILE_CACHE", filepath.Join(built, "node-compile-cache"))
	settings["chromium"], settings["timeout"] = chromium, proc.Timeout.Milliseconds()
	text, err := json.Marshal(settings)
	proc.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", filepath.Join("testdata", script), string(text))
	cmd.WaitDelay = 5 * time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	t.Logf("%s", out)
}

// The pages are served by a follower, behind a proxy that adds a path prefix and rewrites Host.
func TestPages(t *testing.T) {
	c := proc.StartCluster(t, 3, "--backup-to", t.TempDir(), "--slowlog-log-slower-than", "0")
	leader, follower := c.Leader(), c.Follower()
	members := tier.Size(20_000, 200_000)
	for i := 0; i < members; i += 10_000 {
		args := []any{"SADD", "large:set"}
		for j := range 10_000 {
			args = append(args, i+j)
		}
		leader.MustDo(args...)
	}
	leader.MustDo("SET", "large:string", "x"+strings.Repeat("é", 50_000))
	leader.MustDo("ACL", "SETUSER", "admin", "on", ">admin", "~*", "&*", "+@all")
	leader.MustDo("ACL", "SETUSER", "reader", "on", ">reader", "~large:*", "+@read")

	target, err := url.Parse(follower.URL("/"))
	proc.Must(t, err)
	proxy := httptest.NewServer(http.StripPrefix("/db", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}))
	defer proxy.Close()
	browse(t, "pages.js", map[string]any{"url": proxy.URL + "/db/", "members": members, "timezone": "Asia/Kolkata"})
}

// The browser is in another time zone than the shell that runs the restore.
func TestEditsAndRestore(t *testing.T) {
	archive, out := t.TempDir(), filepath.Join(t.TempDir(), "out")
	n := proc.NewNode(t, "node1", "--backup-to", archive).Start().WaitReady(proc.Timeout)
	restores := func(want string, args ...string) {
		t.Helper()
		proc.Eventually(t, proc.Timeout, fmt.Sprint(args), func() error {
			cmd := exec.Command(proc.Build(t), args...)
			cmd.Dir, cmd.Env = t.TempDir(), append(proc.Environ(), "TZ=UTC")
			if text, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(text), want) {
				return fmt.Errorf("%v: %s", err, text)
			}
			return nil
		})
	}
	n.MustDo("SET", "string", "100")
	restores("1 key", "restore", archive, "--node-id", "restored")
	browse(t, "edits.js", map[string]any{"url": n.URL("/"), "timezone": "America/New_York", "out": out})
	text, err := os.ReadFile(out)
	proc.Must(t, err)
	command, shown, _ := strings.Cut(string(text), "\n")
	restores("5 keys", strings.Fields(command)[1:]...)
	restores(" key", "restore", archive, "--node-id", "restored", "--until", shown)
}

func TestDocumentsAndSketches(t *testing.T) {
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	browse(t, "documents.js", map[string]any{"url": n.URL("/")})
}

// The script kills the leader, then the other follower, and then its own node.
func TestFailover(t *testing.T) {
	c := proc.StartCluster(t, 3)
	nodes := map[string]any{}
	for _, n := range c.Nodes {
		nodes[n.ID] = n.URL("/")
	}
	control := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n := c.Node(r.FormValue("node")); r.URL.Path == "/kill" {
			n.Kill()
		} else {
			n.Start()
		}
	}))
	defer control.Close()
	browse(t, "failover.js", map[string]any{"nodes": nodes, "leader": c.Leader().ID, "follower": c.Follower().ID, "control": control.URL})
}

// The script sees a slow move, and then kills its target.
func TestGroups(t *testing.T) {
	s := proc.StartSharded(t, 2, 1)
	home, other := s.Home.Leader(), s.Groups["g2"].Leader()
	for i := range 64 {
		home.MustDo("SET", fmt.Sprint("{b}", i), strings.Repeat("x", 64<<10)) // slot 3300
	}
	s.Admin("ACL", "SETUSER", "reader", "on", ">reader", "~*", "+@read")
	s.Admin("CONFIG", "SET", "move-rate", "16kb")
	s.Admin("RAFT.GROUP", "MOVE", 3300, 3499, "g2")
	control := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { other.Kill() }))
	defer control.Close()
	browse(t, "groups.js", map[string]any{"url": home.URL("/"), "other": other.URL("/"), "kill": control.URL})
}

func TestRoutedGroups(t *testing.T) {
	home := proc.StartSharded(t, 2, 1, "--follower-mode", "forward").Home.Leader()
	for _, key := range []string{"{b}home", "{a}other", "{a}third"} {
		home.MustDo("SET", key, "v")
	}
	browse(t, "routed.js", map[string]any{"url": home.URL("/")})
}
