//go:build integration

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// TestRunLocal follows a new user's first session: start three nodes, write, kill the leader and
// read. It then uses the printed commands to restart the node, restart the cluster and delete the
// data.
func TestRunLocal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	resp, web, raft := ports.Row(t, 13), ports.Row(t, 3), ports.Row(t, 3)
	flags := []string{"run-local", "--network", "wan", "--port", strconv.Itoa(resp), "--http-port", strconv.Itoa(web), "--raft-port", strconv.Itoa(raft), "--data-dir", "my data/run"}
	url := func(node int) string { return fmt.Sprintf("http://127.0.0.1:%d/key/greeting", web+node-1) }

	run := start(t, dir, flags...)
	run.waitFor("Ctrl-C stops all")
	text, _ := run.output()
	rows := regexp.MustCompile(`(node\d) +(\w+) .* (\d+) +my data/run/node\d\.log`).FindAllStringSubmatch(text, -1)
	if len(rows) != 3 {
		t.Fatalf("%d nodes in the table:\n%s", len(rows), text)
	}
	leader, pid := leaderOf(t, rows)
	request(t, "PUT", url(leader%3+1), `{"value":"hello"}`) // a follower redirects

	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	again := run.waitFor(`To restart it.*\n\n  (.+)\n`)[1]
	if got := request(t, "GET", url(leader%3+1), ""); got != `{"key":"greeting","value":"hello"}` {
		t.Errorf("after kill -9 of the leader: %s", got)
	}
	back := startCommand(t, dir, exec.Command("sh", "-c", "exec "+again))
	back.waitFor("node started")
	if got := request(t, "GET", url(leader), ""); got != `{"key":"greeting","value":"hello"}` {
		t.Errorf("from the restarted node: %s", got)
	}
	_ = run.cmd.Process.Signal(syscall.SIGINT)
	code, text := run.wait(waitTimeout)
	if code != exitOK {
		t.Errorf("Ctrl-C: exit code %d\n%s", code, text)
	}
	hints := regexp.MustCompile(`All stopped, except nodes that you restarted manually.\n.*\n\n  (.+)\n  (rm .+)\n`).FindStringSubmatch(text)
	if hints == nil {
		t.Fatalf("no hints at the end:\n%s", text)
	}
	for _, row := range rows {
		if p, _ := strconv.Atoi(row[3]); syscall.Kill(p, 0) == nil {
			t.Errorf("%s, process %d, is still there", row[1], p)
		}
	}
	_ = back.cmd.Process.Signal(syscall.SIGTERM)
	if code, text := back.wait(waitTimeout); code != exitOK {
		t.Errorf("the restarted node: exit code %d\n%s", code, text)
	}

	run = startCommand(t, dir, exec.Command("sh", "-c", "exec "+hints[1]))
	run.waitFor("Ctrl-C stops all")
	if got := request(t, "GET", url(1), ""); got != `{"key":"greeting","value":"hello"}` {
		t.Errorf("after a restart of all: %s", got)
	}
	_ = run.cmd.Process.Signal(syscall.SIGTERM)
	if code, text := run.wait(waitTimeout); code != exitOK {
		t.Errorf("SIGTERM: exit code %d\n%s", code, text)
	}
	other := filepath.Join(dir, "my data/run/other")
	if err := os.WriteFile(other, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	remove := exec.Command("sh", "-c", hints[2])
	remove.Dir = dir
	if out, err := remove.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v %s", hints[2], err, out)
	}
	if left, err := filepath.Glob(filepath.Join(filepath.Dir(other), "*")); err != nil || len(left) != 1 || left[0] != other {
		t.Errorf("%s left %q", hints[2], left)
	}
}

// leaderOf returns the node number and PID of the leader in the printed table.
func leaderOf(t *testing.T, rows [][]string) (number, pid int) {
	t.Helper()
	for i, row := range rows {
		if row[2] == "leader" {
			pid, err := strconv.Atoi(row[3])
			if err != nil {
				t.Fatal(err)
			}
			return i + 1, pid
		}
	}
	t.Fatalf("no leader in %v", rows)
	return 0, 0
}

// With a low file limit, a node either raises the limit or lowers maxclients and reports it in the
// log and in CONFIG GET.
func TestDescriptorLimit(t *testing.T) {
	p := startCommand(t, t.TempDir(), exec.Command("sh", "-c", fmt.Sprintf(
		`ulimit -n 400 && exec "$0" --node-id n --resp-addr 127.0.0.1:0 --http-addr 127.0.0.1:0 --raft-addr 127.0.0.1:%d`, ports.Row(t, 1)), os.Args[0]))
	stderr := p.waitFor(`(raised the file descriptor limit|maxclients has been reduced)(?:.* maxclients=(\d+))?`)
	maxClients := "108"
	if strings.HasPrefix(stderr[1], "raised") {
		maxClients = "10000"
	} else if stderr[2] != maxClients {
		t.Errorf("%s: maxclients %s, want %s", stderr[1], stderr[2], maxClients)
	}
	conn := respclient.Open(t, p.waitFor(`node started.* resp=(\S+)`)[1], waitTimeout)
	want := fmt.Sprintf("*2\r\n$10\r\nmaxclients\r\n$%d\r\n%s\r\n", len(maxClients), maxClients)
	if err := conn.RoundTrip("CONFIG GET maxclients\r\n", want); err != nil {
		t.Error(err)
	}
}
