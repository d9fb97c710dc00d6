package cli

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/client"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// A second run on different ports reuses the data. By the time the table is printed, every node
// knows its peers' new addresses.
func TestRunLocalOnNewPorts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for turn := range 2 {
		base := ports.Row(t, 13) // reserve together, so that the ranges do not overlap
		resp, web, raft := base, base+3, base+6
		run := start(t, dir, "run-local", "--network", "wan", "--port", strconv.Itoa(resp), "--http-port", strconv.Itoa(web), "--raft-port", strconv.Itoa(raft))
		run.waitFor(`(?s)The console is at http://.*Ctrl-C stops all`)
		printed, _ := run.output()
		for asked := range 3 {
			forward := fmt.Sprintf("127.0.0.1:%d", resp+10+asked)
			if !strings.Contains(printed, forward) {
				t.Errorf("forwarding port %s is not printed:\n%s", forward, printed)
			}
			plain, err := client.Dial(t.Context(), client.Address{Network: "tcp", Host: forward})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := plain.Do("SET", "k", "v"); err != nil {
				t.Errorf("SET at %s: %v", forward, err)
			}
			plain.Close()
			text := request(t, "GET", fmt.Sprintf("http://127.0.0.1:%d/status", web+asked), "")
			for n := range 3 {
				want := fmt.Sprintf(`"raft":"127.0.0.1:%d","resp":"127.0.0.1:%d","http":"127.0.0.1:%d"`, raft+n, resp+n, web+n)
				if !strings.Contains(text, want) {
					t.Errorf("run %d: node%d does not report %s: %s", turn+1, asked+1, want, text)
				}
			}
		}
		_ = run.cmd.Process.Signal(syscall.SIGINT)
		if code, text := run.wait(waitTimeout); code != exitOK {
			t.Fatalf("exit code %d\n%s", code, text)
		}
	}
}

// The table is not printed while any node still has a peer's address from the previous run.
func TestFormWaitsForAddresses(t *testing.T) {
	r := &localCluster{cfg: &config.Local{}, exits: make(chan *localNode, 1), out: io.Discard}
	var asked atomic.Int32 // requests to node3, the last to learn node2's address
	for i := range config.LocalNodes {
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			old := i == 2 && asked.Add(1) < 3
			var nodes []string
			for n, node := range r.nodes {
				role, resp := "follower", node.RESPAddr
				if n == 0 {
					role = "leader"
				}
				if n == 1 && old {
					resp = "127.0.0.1:1"
				}
				nodes = append(nodes, fmt.Sprintf(`{"id":%q,"role":%q,"raft":%q,"resp":%q,"http":%q,"match_index":1}`, node.NodeID, role, node.RaftAddr, resp, node.HTTPAddr))
			}
			fmt.Fprintf(w, `{"nodes":[%s]}`, strings.Join(nodes, ","))
		}))
		defer web.Close()
		r.nodes = append(r.nodes, &localNode{Config: &config.Config{
			NodeID: fmt.Sprintf("node%d", i+1), HTTPAddr: strings.TrimPrefix(web.URL, "http://"),
			RESPAddr: fmt.Sprintf("127.0.0.1:%d", 6379+i), RaftAddr: fmt.Sprintf("127.0.0.1:%d", 8000+i),
		}})
	}
	st, stopped, err := r.waitForCluster(nil)
	if err != nil || stopped || st == nil {
		t.Fatal(st, stopped, err)
	}
	if n := asked.Load(); n != 3 {
		t.Errorf("node3 was asked %d times, want 3", n)
	}
}

func TestRunLocalPortsInUse(t *testing.T) {
	base := map[string]int{"--port": ports.Row(t, 3), "--http-port": ports.Row(t, 3), "--raft-port": ports.Row(t, 3)}
	dir := filepath.Join(t.TempDir(), "run")
	for flag, hint := range map[string]string{"--port": "make run PORT=", "--http-port": "make run HTTP_PORT=", "--raft-port": "make run RAFT_PORT="} {
		taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", base[flag]+2))
		if err != nil {
			t.Fatal(err)
		}
		args := []string{"run-local", "--network", "wan", "--data-dir", dir, "--forward-port", "0"}
		for f, port := range base {
			args = append(args, f, strconv.Itoa(port))
		}
		code, out, msg := inProcess(nil, args...)
		taken.Close()
		if code != exitError || out != "" || !strings.Contains(msg, taken.Addr().String()+" (for node3) is already in use") ||
			!strings.Contains(msg, hint) || strings.Count(msg, "\n") != 1 {
			t.Errorf("%s: %d, %q, %q", flag, code, out, msg)
		}
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("a data directory was made")
	}
}

// If a node fails to start, run-local exits with that node's error.
func TestRunLocalNodeFails(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "data", "run"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "data", "run", "node2"), []byte("not a directory"), 0o600); err != nil {
		t.Fatal(err)
	}
	run := start(t, dir, "run-local", "--network", "wan", "--port", strconv.Itoa(ports.Row(t, 13)), "--http-port", strconv.Itoa(ports.Row(t, 3)), "--raft-port", strconv.Itoa(ports.Row(t, 3)))
	code, text := run.wait(waitTimeout)
	if code != exitError || !strings.Contains(text, "node2 did not start: ") || !strings.Contains(text, "All stopped") || strings.Contains(text, "rm -rf") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

func TestCommandLine(t *testing.T) {
	if got, want := commandLine("/opt/raft kv", []string{"--node-id", "it's", ""}), `'/opt/raft kv' --node-id 'it'\''s' ''`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	wd, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	if got := commandLine(filepath.Join(wd, "raftkv"), []string{"--resp-addr", "127.0.0.1:1"}); got != "./raftkv --resp-addr 127.0.0.1:1" {
		t.Errorf("got %s", got)
	}
}

func TestStopReportsFailedNode(t *testing.T) {
	n := &localNode{Config: &config.Config{NodeID: "node1"}, cmd: exec.Command("sh", "-c", "exit 1")}
	n.err = n.cmd.Run()
	r := &localCluster{nodes: []*localNode{n}, exits: make(chan *localNode, 1), out: io.Discard}
	r.exits <- n
	if err := r.stop(nil); err == nil || !strings.Contains(err.Error(), "node1 did not stop cleanly") {
		t.Errorf("got %v", err)
	}
}
