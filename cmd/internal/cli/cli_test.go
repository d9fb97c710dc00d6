package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// runMainVar is the environment variable that makes the test binary act as raftkv. It has no
// RAFTKV_ prefix, because run-local strips such variables.
const runMainVar = "TEST_AS_PROGRAM"

// waitTimeout bounds every wait.
const waitTimeout = time.Minute

func TestMain(m *testing.M) {
	if os.Getenv(runMainVar) != "" {
		Main()
	}
	// Without DNS, unknown names fail at once on any network.
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no DNS in tests")
	}}
	os.Exit(m.Run())
}

// inProcess runs a command line within the test process.
func inProcess(env []string, args ...string) (code int, stdout, stderr string) {
	var out, err bytes.Buffer
	code = run(args, environment{environ: env, stdout: &out, stderr: &err})
	return code, out.String(), err.String()
}

// child is a raftkv child process.
type child struct {
	t     *testing.T
	cmd   *exec.Cmd
	ended chan struct{}
	mu    sync.Mutex
	text  strings.Builder // guarded by mu
	more  chan struct{}   // closed and replaced, under mu, when text grows
}

// start runs raftkv in dir.
func start(t *testing.T, dir string, args ...string) *child {
	t.Helper()
	return startCommand(t, dir, exec.Command(os.Args[0], args...))
}

func startCommand(t *testing.T, dir string, cmd *exec.Cmd) *child {
	t.Helper()
	p := &child{t: t, cmd: cmd, ended: make(chan struct{}), more: make(chan struct{})}
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, p, p
	// Variables such as RAFTKV_TEST_BINARY are for the tests, and a node rejects unknown settings.
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "RAFTKV_") })
	cmd.Env = append(env, runMainVar+"=1", "RAFTKV_LEADER_WAIT=1m") // a stalled node may be slow to elect itself
	cmd.WaitDelay = waitTimeout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = cmd.Wait()
		close(p.ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-p.ended:
		case <-time.After(waitTimeout):
			_ = cmd.Process.Kill()
			<-p.ended
		}
	})
	return p
}

// Write collects the output.
func (p *child) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.text.Write(b)
	close(p.more)
	p.more = make(chan struct{})
	return len(b), nil
}

func (p *child) output() (string, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String(), p.more
}

// waitFor waits until the output matches pattern and returns the submatches.
func (p *child) waitFor(pattern string) []string {
	p.t.Helper()
	re := regexp.MustCompile(pattern)
	timeout := time.After(waitTimeout)
	for {
		text, more := p.output()
		if m := re.FindStringSubmatch(text); m != nil {
			return m
		}
		select {
		case <-more:
		case <-p.ended:
			if text, _ = p.output(); re.FindString(text) == "" {
				p.t.Fatalf("exited (%v) without %q:\n%s", p.cmd.ProcessState, pattern, text)
			}
		case <-timeout:
			p.t.Fatalf("no %q in:\n%s", pattern, text)
		}
	}
}

// wait waits up to d for the process to exit, and returns its exit code and output.
func (p *child) wait(d time.Duration) (code int, text string) {
	p.t.Helper()
	select {
	case <-p.ended:
	case <-time.After(d):
		text, _ := p.output()
		p.t.Fatalf("still running after %s:\n%s", d, text)
	}
	text, _ = p.output()
	return p.cmd.ProcessState.ExitCode(), text
}

// request makes an HTTP request, retrying until the node is up.
func request(t *testing.T, method, url, body string) string {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); ; {
		req, err := http.NewRequest(method, url, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		res, err := http.DefaultClient.Do(req)
		if err == nil {
			text, _ := io.ReadAll(res.Body)
			res.Body.Close()
			if res.StatusCode == 200 {
				return strings.TrimSpace(string(text))
			}
			err = fmt.Errorf("%s: %s", res.Status, text)
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond) // poll interval
	}
}

func TestVersionAndHelp(t *testing.T) {
	for _, args := range [][]string{{"--version"}, {"version"}} {
		if code, out, _ := inProcess(nil, args...); code != exitOK || !strings.HasPrefix(out, "raftkv ") || !strings.Contains(out, "commit") {
			t.Errorf("%v: %d, %q", args, code, out)
		}
	}
	for _, args := range [][]string{{"--help"}, {"-h"}, {"help"}, {"run-local", "--help"}, {"check", "--help"}, {"recover", "-h"}} {
		if code, out, _ := inProcess(nil, args...); code != exitOK || !strings.HasPrefix(out, "Usage: raftkv") {
			t.Errorf("%v: %d, %q", args, code, out)
		}
	}
}

func TestUsageErrorsAreOneLine(t *testing.T) {
	for _, tt := range []struct {
		args string
		want string
	}{
		{"", "--node-id is missing"},
		{"strat", `unknown command "strat"`},
		{"node.yml", "--config node.yml"},
		{"run-local --data-dir=", "--data-dir: the value is empty"},
		{"--node-id n --respaddr x", "unknown flag --respaddr"},
		{"--node-id n --resp-addr 0.0.0.0:1", "--resp-advertise"},
		{"run-local --port x", "--port"},
		{"check", "--data-dir"},
		{"check --data-dir d --format xml", "--format"},
		{"recover --yes", "--data-dir"},
		{"recover --data-dir=", "--data-dir: the value is empty"},
	} {
		code, out, msg := inProcess(nil, strings.Fields(tt.args)...)
		if code != exitUsage || out != "" || !strings.HasPrefix(msg, "raftkv: ") || !strings.Contains(msg, tt.want) || strings.Count(msg, "\n") != 1 {
			t.Errorf("%q: %d, %q, %q; want one line with %q", tt.args, code, out, msg, tt.want)
		}
	}
}

// A failed start prints one line that suggests a fix. The exit code distinguishes usage errors from
// runtime failures.
func TestStartupErrors(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	file := write("file", "")
	write("other/identity.json", `{"format":1,"node_id":"other","uuid":"u","state":"pristine"}`)
	write("stranger/notes.txt", "")
	raft := ports.Free(t)
	for _, tt := range []struct {
		args, env string
		code      int
		want      string
	}{
		{"--data-dir " + file, "", exitError, "choose another --data-dir"},
		{"--data-dir " + file + "/below", "", exitError, "choose another --data-dir"},
		{"--data-dir " + dir + "/other", "", exitError, "belongs to node \"other\", not \"n\"; start with --node-id other"},
		{"--data-dir " + dir + "/stranger", "", exitError, "it is not a RaftKV data dir, or that file was removed"},
		{"--config " + dir, "", exitUsage, "specify a readable YAML file"},
		{"--config " + write("typo.yml", "node_id: n"), "", exitUsage, `typo.yml, line 1: unknown setting "node_id"; did you mean "node-id"?`},
		{"--config " + write("broken.yml", "timeout: ["), "", exitUsage, "broken.yml, line 1: this is not valid YAML: write one setting per line"},
		{"--config " + write("type.yml", "timeout: soon"), "", exitUsage, `type.yml, line 1: timeout: "soon" is not a whole number`},
		{"", "RAFTKV_DATADIR=x", exitUsage, "RAFTKV_DATADIR in the environment is not a setting: did you mean RAFTKV_DATA_DIR?"},
		{"", "RAFTKV_MAXCLIENTS=many", exitUsage, `RAFTKV_MAXCLIENTS in the environment: maxclients: "many" is not a whole number`},
		{"--node-id a/b", "", exitUsage, `"a/b" cannot name a node`},
		{"--join localhost", "", exitUsage, "write HOST:PORT"},
		{"--resp-addr 6379", "", exitUsage, "write HOST:PORT"},
		{"--resp-addr ::1:6379", "", exitUsage, "write [::1]:6379"},
		{"--resp-addr http://127.0.0.1:1", "", exitUsage, "write HOST:PORT"},
		{"--raft-addr 127.0.0.1:0", "", exitUsage, "--raft-addr: port 0"},
		{"--http-addr 0.0.0.0:1 --http-advertise h:1", "", exitUsage, "set --requirepass"},
		{"--http-addr 0.0.0.0:1 --http-advertise h:1 --requirepass=", "", exitUsage, "set --requirepass"},
		{"--leader-wait 3", "", exitUsage, "for example 3s"},
	} {
		args := append([]string{"--node-id", "n", "--data-dir", filepath.Join(dir, "new"), "--resp-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0", "--raft-addr", raft},
			strings.Fields(tt.args)...)
		code, out, msg := inProcess([]string{tt.env}, args...)
		if code != tt.code || out != "" || !strings.HasPrefix(msg, "raftkv: ") || !strings.Contains(msg, tt.want) || strings.Count(msg, "\n") != 1 {
			t.Errorf("%s %s: %d, %q, %q; want %d and one line with %q", tt.env, tt.args, code, out, msg, tt.code, tt.want)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "new")); err == nil {
		t.Error("a refused start left a data directory behind")
	}
}

// If any of the three ports is in use, the error names the flag to change, and no files are left
// behind.
func TestPortsInUse(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, flag := range []string{"--resp-addr", "--http-addr", "--raft-addr"} {
		args := []string{"--node-id", "n", "--data-dir", filepath.Join(t.TempDir(), "d")}
		for _, f := range []string{"--resp-addr", "--http-addr", "--raft-addr"} {
			addr := ports.Free(t)
			if f == flag {
				addr = taken.Addr().String()
			}
			args = append(args, f, addr)
		}
		code, _, msg := inProcess(nil, args...)
		want := "raftkv: " + taken.Addr().String() + " is already in use: stop the process that is using it, or choose another port with " + flag + " HOST:PORT\n"
		if code != exitError || msg != want {
			t.Errorf("%s: %d, %q; want %q", flag, code, msg, want)
		}
	}
}

func TestNonLocalAddress(t *testing.T) {
	code, _, msg := inProcess(nil, "--node-id", "n", "--resp-addr", "192.0.2.1:6379", "--protected-mode", "no", "--data-dir", t.TempDir(),
		"--http-addr", "127.0.0.1:0", "--raft-addr", ports.Free(t))
	if code != exitError || !strings.Contains(msg, "192.0.2.1:6379 is not an address of this machine") || !strings.Contains(msg, "--resp-addr") {
		t.Errorf("%d, %q", code, msg)
	}
}

// A single node serves immediately, exits cleanly on SIGTERM and SHUTDOWN, and keeps its data
// across a restart on different ports.
func TestNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	launch := func() (p *child, resp, http string) {
		p = start(t, dir, "--node-id", "n1", "--resp-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0",
			"--raft-addr", ports.Free(t), "--log-format", "json")
		m := p.waitFor(`"msg":"node started".*"resp":"([^"]+)","http":"([^"]+)"`)
		return p, m[1], "http://" + m[2]
	}
	p, resp, url := launch()
	request(t, "PUT", url+"/key/k", `{"value":"v"}`)
	if got := request(t, "GET", url+"/status", ""); !strings.Contains(got, `"leader":"`+resp+`"`) {
		t.Errorf("the chosen port is not advertised: %s", got)
	}
	if res, err := http.Get(url); err != nil {
		t.Error(err)
	} else if body, _ := io.ReadAll(res.Body); res.Body.Close() != nil || !strings.Contains(string(body), "a browser gets the console at /") {
		t.Errorf("GET / does not mention the console: %s", body)
	}
	metrics := request(t, "GET", url+"/metrics", "")
	for _, want := range []string{`raftkv_keys{db="0"} 1`, `raftkv_commands_total{command="set"} 1`, "raftkv_write_seconds_count 1", `raftkv_batch_proposals_bucket{le="1"}`} {
		if !strings.Contains(metrics, want) {
			t.Errorf("metrics without %s: %s", want, metrics)
		}
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	if code, text := p.wait(waitTimeout); code != exitOK {
		t.Fatalf("SIGTERM: exit code %d\n%s", code, text)
	}

	p, resp, url = launch()
	if got := request(t, "GET", url+"/key/k", ""); got != `{"key":"k","value":"v"}` {
		t.Errorf("after a restart: %s", got)
	}
	conn := respclient.Open(t, resp, 0) // a timeout would pass for the disconnect
	_ = conn.Send("SHUTDOWN\r\n")
	line, err := conn.ReadLine()
	if err == nil {
		t.Errorf("SHUTDOWN answered %q", line)
	}
	if code, text := p.wait(waitTimeout); code != exitOK {
		t.Errorf("SHUTDOWN: exit code %d\n%s", code, text)
	}
}

// The slow log flags apply from the first command and are visible in CONFIG GET.
func TestSlowlogSettings(t *testing.T) {
	t.Parallel()
	p := start(t, t.TempDir(), "--node-id", "n1", "--resp-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0",
		"--raft-addr", ports.Free(t), "--slowlog-log-slower-than", "0", "--slowlog-max-len", "2")
	conn := respclient.Open(t, p.waitFor(`node started.* resp=(\S+)`)[1], waitTimeout)
	want := "*4\r\n$23\r\nslowlog-log-slower-than\r\n$1\r\n0\r\n$15\r\nslowlog-max-len\r\n$1\r\n2\r\n+PONG\r\n+PONG\r\n:2\r\n"
	if err := conn.RoundTrip("CONFIG GET slowlog-[lm]*\r\nPING\r\nPING\r\nSLOWLOG LEN\r\n", want); err != nil {
		t.Error(err)
	}
}

// A second process on the same data directory fails with a one-line error.
func TestDataDirInUse(t *testing.T) {
	dir := t.TempDir()
	args := func() []string {
		return []string{
			"--node-id", "n1", "--data-dir", filepath.Join(dir, "d"), "--resp-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0",
			"--raft-addr", ports.Free(t),
		}
	}
	start(t, dir, args()...).waitFor("node started")
	code, _, msg := inProcess(nil, args()...)
	if code != exitError || !strings.Contains(msg, "--data-dir") || strings.Count(msg, "\n") != 1 {
		t.Errorf("%d, %q", code, msg)
	}
}
