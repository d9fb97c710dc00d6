//go:build integration

package cluster

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func subcommand(t *testing.T, args ...string) *exec.Cmd {
	if args[0] == "restore" && slices.Contains(args, "--data-dir") { // the restored node gets the same flags
		args = append(args, proc.RestoreFlags()...)
	}
	cmd := exec.CommandContext(t.Context(), proc.Build(t), args...)
	cmd.Env = proc.Environ()
	return cmd
}

// wantOutput runs a subcommand and checks its exit status and output.
func wantOutput(t *testing.T, status int, text string, args ...string) {
	t.Helper()
	cmd := subcommand(t, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != status || !strings.Contains(string(out), text) {
		t.Fatalf("raftkv %q: %v, %s; want status %d and %q", args, err, out, status, text)
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	proc.Must(t, err)
	return b
}

// getBackup requests /backup. The caller reads the body.
func getBackup(t *testing.T, n *proc.Node, query string, login ...string) *http.Response {
	t.Helper()
	client, done := n.HTTPClient()
	t.Cleanup(done)
	client.Timeout = proc.Timeout
	req, err := http.NewRequest(http.MethodGet, n.URL("/backup"+query), nil)
	proc.Must(t, err)
	if login != nil {
		req.SetBasicAuth(login[0], login[1])
	}
	res, err := client.Do(req)
	proc.Must(t, err)
	t.Cleanup(func() { res.Body.Close() })
	return res
}

// backedUpScript is loaded into the cluster of TestBackups.
const backedUpScript = "return 7"

// TestBackups starts a cluster with every kind of state that a backup holds.
func TestBackups(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, "--enable-debug-command", "yes")
	proc.Fill(t, c.Client(), "key", 3000)
	for _, line := range []string{"RPUSH l a b", "HSET h f v", "SADD s 1 x", "ZADD z 1.5 m", "XADD x * f v", "XGROUP CREATE x g 0", "SET t v EX 100000",
		"SET moved v", "MOVE moved 3", "CONFIG SET hash-max-listpack-entries 0", "ACL SETUSER app on >pw ~app:* +@read", "RAFT.TOKEN CREATE"} {
		c.Leader().MustDo(words(line)...)
	}
	c.Leader().MustDo("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('answer', function() return 42 end)")
	c.Leader().MustDo("SCRIPT", "LOAD", backedUpScript)
	proc.RunScenarios(t, c, nil, testBackupLoadsInRedis, testRDBFile, testBackupAndRestore)
}

// downloadBackup saves a node's /backup to a file.
func downloadBackup(t *testing.T, n *proc.Node, file string) *http.Response {
	t.Helper()
	res := getBackup(t, n, "")
	body, err := io.ReadAll(res.Body)
	proc.Must(t, errors.Join(err, os.WriteFile(file, body, 0o600)))
	return res
}

func testBackupAndRestore(t *testing.T, c *proc.Cluster) {
	script := redis.NewScript(backedUpScript).Hash()
	file := filepath.Join(t.TempDir(), "b.rdb")
	_, stop := keepCounting(t, c.Client())
	wantOutput(t, 0, "keys in", "backup", file, "--node", c.Follower().RESP)
	stop()
	digest := c.Leader().MustDo("DEBUG", "DIGEST")

	res := downloadBackup(t, c.Follower(), file)
	if index := res.Header.Get("Backup-Index"); index == "" || res.Header.Get("Backup-Time") == "" || res.Header.Get("Backup-Keys") != "3009" {
		t.Errorf("the headers are %v", res.Header)
	}

	// Restore into a new cluster through a pipe.
	first := proc.NewNode(t, "new1", "--enable-debug-command", "yes")
	piped, err := subcommand(t, "backup", "-", "--node", c.Leader().RESP).Output()
	proc.Must(t, err)
	later := c.Leader().MustDo("RAFT.FENCE", "SET", "late", "v").([]any)[1].(int64)
	restore := subcommand(t, "restore", "-", "--node-id", first.ID, "--data-dir", first.Dir)
	restore.Stdin = bytes.NewReader(piped)
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("restore: %v, %s", err, out)
	}
	wantOutput(t, 0, "new1", "check", "--data-dir", first.Dir)
	wantOutput(t, 1, "nothing was changed", "restore", file, "--node-id", first.ID, "--data-dir", first.Dir)
	readFile(t, filepath.Join(first.Dir, "users.json"))
	first.Start().WaitReady(proc.Timeout)
	if tokens := fmt.Sprint(first.MustDo("RAFT.TOKEN", "LIST")); !strings.Contains(tokens, "required:yes") {
		t.Errorf("joining needs no token any more: %s", tokens)
	}
	first.MustDo("RAFT.TOKEN", "OFF")
	second := proc.NewNode(t, "new2", "--enable-debug-command", "yes", "--join", first.Raft).Start()
	restored := proc.ClusterOf(t, first, second)
	restored.WaitVoters(2)
	first.MustDo("RAFT.TRANSFER", second.ID)
	for _, line := range []string{"ACL LIST", "CONFIG GET hash-max-listpack-entries", "FCALL answer 0", fmt.Sprint("EVALSHA ", script, " 0")} {
		want := c.Leader().MustDo(words(line)...)
		if got := restored.Leader().MustDo(words(line)...); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: %v, want %v", line, got, want)
		}
	}
	if got := restored.Leader().MustDo("DEBUG", "DIGEST"); got != digest {
		t.Errorf("restored: the digest is %v, want %v", got, digest)
	}
	if fence := restored.Leader().MustDo("RAFT.FENCE", "SET", "late", "v").([]any)[1].(int64); fence <= later {
		t.Errorf("the fencing number is %d; %d was given out after the backup", fence, later)
	}
	old, _ := c.Leader().Status()
	if now, err := first.Status(); err != nil || now.ClusterID == old.ClusterID {
		t.Errorf("cluster ID is unchanged: %v", err)
	}
	first.Kill()
	second.Kill()
	wantOutput(t, 0, "only voter", "recover", "--yes", "--data-dir", first.Dir)

	// Restore into the old cluster from the file.
	c.Leader().MustDo("SET", "l", "changed")
	node := c.Follower().RESP
	wantOutput(t, 0, "Nothing was changed", "restore", file, "--dry-run")
	wantOutput(t, 0, "Loaded 1 key ", "restore", file, "--node", node, "--db", "3", "--replace")
	wantOutput(t, 1, "already existed in the cluster", "restore", file, "--node", node, "--prefix", "l")
	wantOutput(t, 0, "a running cluster keeps its own", "restore", file, "--node", node, "--flush")
	if got := c.Leader().MustDo("DEBUG", "DIGEST"); got != digest {
		t.Errorf("after --flush: the digest is %v, want %v", got, digest)
	}
}

func TestBackupWithTLSAndUsers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	wantOutput(t, 0, "", "certs", "--dir", dir, "--node-id", "n1")
	n := proc.NewNode(t, "n1", "--tls-auth-clients", "no", "--tls-ca-cert-file", in("ca.crt"), "--tls-cert-file", in("n1.crt"), "--tls-key-file", in("n1.key"))
	n.TLS = &tls.Config{InsecureSkipVerify: true}
	n.Start().WaitReady(proc.Timeout)
	for _, line := range []string{"HSET timed f v", "HEXPIRE timed 100000 FIELDS 1 f", "ACL SETUSER all on >pw +raft.backup +sync +acl|list",
		"ACL SETUSER data on >pw +raft.backup +sync", "ACL SETUSER none on >pw +@all -sync"} {
		n.MustDo(words(line)...)
	}
	as := func(user string, more ...string) []string {
		return append([]string{"backup", in("b.rdb"), "--node", "rediss://" + user + ":pw@" + n.RESP, "--cacert", in("ca.crt")}, more...)
	}
	hasUsers := func(file []byte) bool { return bytes.Contains(file, []byte("\x0braftkv-user")) }
	wantOutput(t, 1, "NOPERM", as("none")...)
	wantOutput(t, 0, "does not include users", as("data")...)
	if hasUsers(readFile(t, in("b.rdb"))) {
		t.Error("the file has the users")
	}
	wantOutput(t, 1, "would not require authentication", "restore", in("b.rdb"), "--node-id", "n2", "--data-dir", in("n2"))
	wantOutput(t, 0, "The new cluster has no users", "restore", in("b.rdb"), "--node-id", "n2", "--data-dir", in("n2"), "--allow-loss")
	wantOutput(t, 1, `1 hash has fields that expire, which valkey-8 cannot hold: "timed"`, as("all", "--for", "valkey-8")...)
	wantOutput(t, 0, "never expire", as("all", "--for", "valkey-8", "--drop-field-expiry")...)
	if !hasUsers(readFile(t, in("b.rdb"))) {
		t.Error("the file lacks the users")
	}
	for _, tt := range []struct {
		user, query string
		status      int
		users       bool
	}{
		{"all", "", 200, true}, {"data", "", 200, false}, {"none", "", 403, false}, {"all", "?for=redis-7.0", 409, false},
		{"all", "?for=redis-7.0&drop-field-expiry=true", 200, true}, {"all", "?for=x", 400, false}, {"all", "?db=1", 400, false},
	} {
		res := getBackup(t, n, tt.query, tt.user, "pw")
		if body, err := io.ReadAll(res.Body); err != nil || res.StatusCode != tt.status || hasUsers(body) != tt.users {
			t.Errorf("%+v: %s, %v, %.200q", tt, res.Status, err, body)
		}
	}
	// A server without field expiry loads the backup from which the expiry was dropped.
	if got := startFrom(t, realredis.Followed, in("b.rdb")).HGet(ctx, "timed", "f").Val(); got != "v" {
		t.Errorf("the field is %q, want v", got)
	}
}

// keepCounting sets two keys to the same increasing number until stop is called. It returns after
// the first write.
func keepCounting(t *testing.T, client *redis.ClusterClient) (acknowledged *atomic.Int64, stop func()) {
	acknowledged = new(atomic.Int64)
	count := func() error {
		n := acknowledged.Load() + 1
		err := client.MSet(ctx, "{n}a", n, "{n}b", n).Err()
		if err == nil {
			acknowledged.Store(n)
		}
		return err
	}
	proc.Eventually(t, proc.Timeout, "the first write", count)
	var over atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for !over.Load() {
			_ = count() // retried on the next iteration
			time.Sleep(time.Millisecond)
		}
	})
	stop = func() {
		over.Store(true)
		writer.Wait()
	}
	t.Cleanup(stop)
	return acknowledged, stop
}
