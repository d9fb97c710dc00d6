//go:build integration

package packaging

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// result is what a script can observe of a run.
type result struct {
	stdout, stderr string
	status         int
}

// runBuiltIn runs the binary as redis-cli, with a line of variables and arguments.
func runBuiltIn(t *testing.T, line, stdin string) result {
	return runClient(t, proc.Build(t), line, stdin)
}

func runReal(t *testing.T, line, stdin string) result {
	server, err := realredis.Redis8.Command()
	proc.Must(t, err)
	return runClient(t, filepath.Join(filepath.Dir(server.Path), "redis-cli"), line, stdin)
}

func runClient(t *testing.T, path, line, stdin string) result {
	var stdout, stderr strings.Builder
	environ, args := []string{}, strings.Fields(line)
	for strings.Contains(args[0], "=") {
		environ, args = append(environ, args[0]), args[1:]
	}
	cmd := &exec.Cmd{Path: path, Args: append([]string{"redis-cli"}, args...), Env: environ, Stdin: strings.NewReader(stdin), Stdout: &stdout, Stderr: &stderr}
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return result{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

func TestClientMatchesRedisCLI(t *testing.T) {
	t.Parallel()
	open, locked := realredis.Redis8.Listen(t), realredis.Redis8.Listen(t)
	dir := t.TempDir()
	proc.Must(t, os.WriteFile(filepath.Join(dir, "s.lua"), []byte("return {KEYS[1], {ARGV[1], 2}, false}"), 0o600))
	portOf := func(addr string) string { _, port, _ := net.SplitHostPort(addr); return port }
	names := strings.NewReplacer("OPEN", "-p "+portOf(open.Addr), "LOCKED", "-p "+portOf(locked.Addr), "ADDR", locked.Addr,
		"CLOSED", "-p "+portOf(ports.Free(t)), "SOCKET", open.Socket, "DIR", dir)
	runReal(t, names.Replace("OPEN"), "HSET h f v\nRPUSH l a \"b c\"\nZADD z 1.5 m\nSELECT 2\nSET k two\n")
	runReal(t, names.Replace("LOCKED"), "ACL SETUSER app on >word +@all\nCONFIG SET requirepass secret\n")
	for _, line := range []string{
		"OPEN ping", "OPEN -h localhost -t 1.5 PING hello", "-s SOCKET ping", "CLOSED ping", "-s DIR/missing ping",
		"OPEN -a secret ping", "LOCKED ping", "LOCKED -e ping", "LOCKED -a secret ping", "LOCKED -a wrong --no-auth-warning ping",
		"LOCKED --user app --pass word --no-auth-warning acl whoami", "-u redis://app:word@ADDR/1 acl whoami", "-u redis://secret@ADDR ping",
		"REDISCLI_AUTH=secret LOCKED ping", "REDISCLI_AUTH=wrong LOCKED -a secret ping",
		"OPEN get missing", "OPEN --raw llen l", "OPEN lrange l 0 -1", "OPEN lrange missing 0 -1", "OPEN get l", "OPEN -e get l",
		"OPEN --no-raw lrange l 0 -1", "OPEN --no-raw get l", "OPEN -3 hgetall h", "OPEN -3 zscore z m", "OPEN -3 --no-raw hgetall h",
		"OPEN info cluster", "OPEN --no-raw info cluster", "OPEN -n 2 get k", "OPEN -r 2 -i 0.001 ping", "OPEN -x echo", "OPEN",
		"OPEN --scan --pattern h*", "OPEN --eval DIR/s.lua key , arg", "OPEN --eval DIR/s.lua --no-raw", "OPEN echo -h",
	} {
		const stdin = "ping\n\nselect 2\nget k\nnosuch\necho \"a b\"\necho \"\n"
		if got, want := runBuiltIn(t, names.Replace(line), stdin), runReal(t, names.Replace(line), stdin); got != want {
			t.Errorf("%s:\n got %#v\nwant %#v", line, got, want)
		}
	}
	for _, tt := range []struct{ line, stdin string }{
		{"OPEN --pipe", ""},
		{"OPEN --pipe", strings.Repeat("*3\r\n$3\r\nSET\r\n$1\r\np\r\n$1\r\nv\r\n", 50000)},
		{"OPEN -n 2 --pipe", "SET p 1\nnosuch\nGET p"},
		{"OPEN --pipe --pipe-timeout 1", "PING\nBLPOP missing 0\n"},
		{"LOCKED -a secret --pipe", "PING\n"},
		{"CLOSED --pipe", "PING\n"},
	} {
		if got, want := runBuiltIn(t, names.Replace(tt.line), tt.stdin), runReal(t, names.Replace(tt.line), tt.stdin); got != want {
			t.Errorf("%s with %.40q:\n got %#v\nwant %#v", tt.line, tt.stdin, got, want)
		}
	}
	if got := runBuiltIn(t, names.Replace("OPEN shutdown nosave"), ""); got != (result{}) {
		t.Errorf("shutdown: got %#v, want a silent success", got)
	}
}

func TestClientWithNodes(t *testing.T) {
	t.Parallel()
	cluster, dir := proc.StartCluster(t, 2), t.TempDir()
	follower := "-u redis://" + cluster.Follower().RESP
	if got := runBuiltIn(t, follower+" -c set greeting hello", ""); got != (result{stdout: "OK\n"}) {
		t.Errorf("-c: got %#v, want OK", got)
	}
	dump := filepath.Join(dir, "dump.rdb")
	if got := runBuiltIn(t, "-u redis://"+cluster.Leader().RESP+" --rdb "+dump, ""); got.status != 0 {
		t.Fatalf("--rdb: %#v", got)
	}
	if out, err := exec.Command("redis-check-rdb", dump).CombinedOutput(); err != nil || !strings.Contains(string(out), "1 keys read") {
		t.Errorf("redis-check-rdb: %v\n%s", err, out)
	}
}

func TestClientWithTLS(t *testing.T) {
	t.Parallel()
	own, other := t.TempDir()+"/certs", t.TempDir()+"/certs"
	for _, dir := range []string{own, other} {
		proc.Must(t, exec.Command(proc.Build(t), "certs", "--dir", dir, "--node-id", "n", "--host", "kv.example", "--client", "app").Run())
	}
	n := proc.NewNode(t, "n", "--tls-cert-file", own+"/n.crt", "--tls-key-file", own+"/n.key", "--tls-ca-cert-file", own+"/ca.crt").Start()
	ping := func(flags string) result { return runBuiltIn(t, "-u redis://"+n.RESP+" --tls "+flags+" ping", "") }
	pair := "--cert " + own + "/client-app.crt --key " + own + "/client-app.key"
	proc.Eventually(t, proc.Timeout, "PING", func() error {
		if got := ping(pair + " --cacert " + own + "/ca.crt"); got.stdout != "PONG\n" {
			return fmt.Errorf("got %#v", got)
		}
		return nil
	})
	for flags, want := range map[string]int{pair + " --insecure": 0, pair + " --cacert " + other + "/ca.crt": 1, pair: 1, "--insecure": 1} {
		if got := ping(flags); got.status != want {
			t.Errorf("%s: got %#v, want the status %d", flags, got, want)
		}
	}
}
