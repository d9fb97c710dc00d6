package cluster

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/realredis"
)

func subcommand(t *testing.T, args ...string) *exec.Cmd {
	if args[0] == "restore" && slices.Contains(args, "--data-dir") { // its node will get the same
		args = append(args, proc.StoreFlags()...)
	}
	cmd := exec.CommandContext(t.Context(), proc.Build(t), args...)
	cmd.Env = proc.Environ()
	return cmd
}

// prints runs a subcommand, which must end with a status and print a text.
func prints(t *testing.T, status int, text string, args ...string) {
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

// getBackup asks for /backup. The caller reads the body.
func getBackup(t *testing.T, n *proc.Node, query string, login ...string) *http.Response {
	t.Helper()
	client, done := n.HTTPClient()
	t.Cleanup(done)
	client.Timeout = proc.Patience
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

func TestBackupAndRestore(t *testing.T) {
	c := proc.StartCluster(t, 3, "--enable-debug-command", "yes")
	client, dir := c.Client(), t.TempDir()
	file := filepath.Join(dir, "b.rdb")
	proc.Fill(t, client, "key", 3000)
	for _, line := range []string{"RPUSH l a b", "HSET h f v", "SADD s 1 x", "ZADD z 1.5 m", "XADD x * f v", "XGROUP CREATE x g 0", "SET t v EX 100000",
		"SET moved v", "MOVE moved 3", "CONFIG SET hash-max-listpack-entries 0", "ACL SETUSER app on >pw ~app:* +@read", "RAFT.TOKEN CREATE"} {
		c.Leader().MustDo(argsOfRDB(line)...)
	}
	c.Leader().MustDo("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('answer', function() return 42 end)")
	script := c.Leader().MustDo("SCRIPT", "LOAD", "return 7")

	acknowledged, stop := keepCounting(t, client)
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Followed} {
		before := acknowledged.Load()
		prints(t, 0, "keys in", "backup", file, "--node", c.Follower().RESP)
		got := startFrom(t, ref, file).MGet(ctx, "{n}a", "{n}b").Val()
		if n, _ := strconv.ParseInt(fmt.Sprint(got[0]), 10, 64); n < before || got[0] != got[1] {
			t.Errorf("%s: two keys that change together are %v; %d was acknowledged before", ref.Name, got, before)
		}
	}
	stop()
	if out, err := exec.Command(filepath.Join(filepath.Dir(redisCLI(t)), "redis-check-rdb"), file).CombinedOutput(); err != nil || !strings.Contains(string(out), "RDB looks OK") {
		t.Errorf("redis-check-rdb: %v\n%s", err, out)
	}
	digest := c.Leader().MustDo("DEBUG", "DIGEST")

	res := getBackup(t, c.Follower(), "")
	body, err := io.ReadAll(res.Body)
	proc.Must(t, errors.Join(err, os.WriteFile(file, body, 0o600)))
	if got := startFrom(t, realredis.Followed, file).Do(ctx, "DEBUG", "DIGEST").Val(); got != digest {
		t.Errorf("over HTTP: the digest is %v, want %v", got, digest)
	}
	if index := res.Header.Get("Backup-Index"); index == "" || res.Header.Get("Backup-Time") == "" || res.Header.Get("Backup-Keys") != "3009" {
		t.Errorf("the headers are %v", res.Header)
	}

	// A pipe leads into a new cluster.
	first := proc.NewNode(t, "new1", "--enable-debug-command", "yes")
	piped, err := subcommand(t, "backup", "-", "--node", c.Leader().RESP).Output()
	proc.Must(t, err)
	later := c.Leader().MustDo("RAFT.FENCE", "SET", "late", "v").([]any)[1].(int64)
	restore := subcommand(t, "restore", "-", "--node-id", first.ID, "--data-dir", first.Dir)
	restore.Stdin = bytes.NewReader(piped)
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("restore: %v, %s", err, out)
	}
	prints(t, 0, "new1", "check", "--data-dir", first.Dir)
	prints(t, 1, "nothing was changed", "restore", file, "--node-id", first.ID, "--data-dir", first.Dir)
	readFile(t, filepath.Join(first.Dir, "users.json"))
	first.Start().WaitReady(proc.Patience)
	if tokens := fmt.Sprint(first.MustDo("RAFT.TOKEN", "LIST")); !strings.Contains(tokens, "required:yes") {
		t.Errorf("joining needs no token any more: %s", tokens)
	}
	first.MustDo("RAFT.TOKEN", "OFF")
	second := proc.NewNode(t, "new2", "--enable-debug-command", "yes", "--join", first.Raft).Start()
	restored := proc.ClusterOf(t, first, second)
	restored.WaitVoters(2)
	first.MustDo("RAFT.TRANSFER", second.ID)
	for _, line := range []string{"ACL LIST", "CONFIG GET hash-max-listpack-entries", "FCALL answer 0", fmt.Sprint("EVALSHA ", script, " 0")} {
		want := c.Leader().MustDo(argsOfRDB(line)...)
		if got := restored.Leader().MustDo(argsOfRDB(line)...); fmt.Sprint(got) != fmt.Sprint(want) {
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
		t.Errorf("the cluster's id is the old one: %v", err)
	}
	first.Kill()
	second.Kill()
	prints(t, 0, "only voter", "recover", "--yes", "--data-dir", first.Dir)

	// And the file leads back into the old one.
	c.Leader().MustDo("SET", "l", "changed")
	node := c.Follower().RESP
	prints(t, 0, "Nothing was changed", "restore", file, "--dry-run")
	prints(t, 0, "Loaded 1 key ", "restore", file, "--node", node, "--db", "3", "--replace")
	prints(t, 1, "has kept its own", "restore", file, "--node", node, "--prefix", "l")
	prints(t, 0, "a running one keeps its own", "restore", file, "--node", node, "--flush")
	if got := c.Leader().MustDo("DEBUG", "DIGEST"); got != digest {
		t.Errorf("after --flush: the digest is %v, want %v", got, digest)
	}
}

func TestRestoreOfRedisFiles(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "dump.rdb")
	server := realredis.Followed.Run(t, "--dir", dir, "--databases", "32")
	real := server.Client(t)
	for _, line := range []string{"SET a 1", "RPUSH l x", "SELECT 20", "SET far v", "SAVE"} {
		_, err := real.Do(bytes.Fields([]byte(line)))
		proc.Must(t, err)
	}
	n := proc.NewNode(t, "n1")
	into := []string{"--node-id", n.ID, "--data-dir", n.Dir}
	cut := filepath.Join(dir, "cut.rdb")
	whole := readFile(t, file)
	proc.Must(t, os.WriteFile(cut, whole[:len(whole)-4], 0o600))
	prints(t, 1, "cut off", append([]string{"restore", cut}, into...)...)
	prints(t, 1, `"far"`, append([]string{"restore", file}, into...)...)
	if left, _ := filepath.Glob(filepath.Join(n.Dir, "[^l]*")); left != nil {
		t.Errorf("besides the lock there are %q", left)
	}
	prints(t, 0, "only node", append([]string{"restore", file, "--allow-loss"}, into...)...)
	if got := n.Start().WaitReady(proc.Patience).MustDo("EXISTS", "a", "l"); got != int64(2) {
		t.Errorf("%v of 2 keys", got)
	}
}

func TestBackupWithTLSAndUsers(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	prints(t, 0, "", "certs", "--dir", dir, "--node-id", "n1")
	n := proc.NewNode(t, "n1", "--tls-auth-clients", "no", "--tls-ca-cert-file", in("ca.crt"), "--tls-cert-file", in("n1.crt"), "--tls-key-file", in("n1.key"))
	n.TLS = &tls.Config{InsecureSkipVerify: true}
	n.Start().WaitReady(proc.Patience)
	for _, line := range []string{"HSET timed f v", "HEXPIRE timed 100000 FIELDS 1 f", "ACL SETUSER all on >pw +raft.backup +sync +acl|list",
		"ACL SETUSER data on >pw +raft.backup +sync", "ACL SETUSER none on >pw +@all -sync"} {
		n.MustDo(argsOfRDB(line)...)
	}
	as := func(user string, more ...string) []string {
		return append([]string{"backup", in("b.rdb"), "--node", "rediss://" + user + ":pw@" + n.RESP, "--cacert", in("ca.crt")}, more...)
	}
	hasUsers := func(file []byte) bool { return bytes.Contains(file, []byte("\x0braftkv-user")) }
	prints(t, 1, "NOPERM", as("none")...)
	prints(t, 0, "the users are not in it", as("data")...)
	if hasUsers(readFile(t, in("b.rdb"))) {
		t.Error("the file has the users")
	}
	prints(t, 1, "would let anybody in", "restore", in("b.rdb"), "--node-id", "n2", "--data-dir", in("n2"))
	prints(t, 0, "The new one has none", "restore", in("b.rdb"), "--node-id", "n2", "--data-dir", in("n2"), "--allow-loss")
	prints(t, 1, `1 hash has fields that expire, which valkey-8 cannot hold: "timed"`, as("all", "--for", "valkey-8")...)
	prints(t, 0, "stay for ever", as("all", "--for", "valkey-8", "--drop-field-expiry")...)
	if !hasUsers(readFile(t, in("b.rdb"))) || startFrom(t, realredis.Followed, in("b.rdb")).HGet(ctx, "timed", "f").Val() != "v" {
		t.Error("the file lacks the users or the field")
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
}

// fillLarge stores values of a megabyte that cannot be compressed.
func fillLarge(n *proc.Node, count int) {
	value := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(value)
	for i := range count {
		n.MustDo("SET", fmt.Sprint("large", i), value)
	}
}

// stalling leads one connection to a node, and holds the answer up after a megabyte.
func stalling(t *testing.T, n *proc.Node) (addr string, stalled <-chan struct{}, goOn chan<- struct{}) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	proc.Must(t, err)
	t.Cleanup(func() { ln.Close() })
	reached, resume := make(chan struct{}), make(chan struct{})
	go func() {
		client, err := ln.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		node, err := net.Dial("tcp", n.RESP)
		if err != nil {
			return
		}
		defer node.Close()
		go io.Copy(node, client)
		io.CopyN(client, node, 1<<20)
		close(reached)
		select {
		case <-resume:
			io.Copy(client, node)
		case <-t.Context().Done():
		}
	}()
	return ln.Addr().String(), reached, resume
}

func TestBrokenBackupLeavesTheOldFile(t *testing.T) {
	n := proc.NewNode(t, "n1").Start().WaitReady(proc.Patience)
	small := proc.NewNode(t, "disk")
	proc.SmallDisk(t, small, "size=8000000")
	file := filepath.Join(small.Dir, "b.rdb")
	prints(t, 0, "0 keys", "backup", file, "--node", n.RESP)
	old := readFile(t, file)
	unchanged := func(after string) {
		t.Helper()
		if files, _ := os.ReadDir(small.Dir); len(files) != 1 || !bytes.Equal(readFile(t, file), old) {
			t.Errorf("after %s: the old file is gone, or not alone: %v", after, files)
		}
	}
	link := filepath.Join(t.TempDir(), "link.rdb")
	proc.Must(t, os.Symlink("unmounted/b.rdb", link))
	prints(t, 1, "which is not there", "backup", link, "--node", n.RESP)
	fillLarge(n, 48) // more than sockets hold
	prints(t, 1, "no space left", "backup", file, "--node", n.RESP)
	unchanged("a full disk")

	begin := func(file string) (cmd *exec.Cmd, out *bytes.Buffer, goOn chan<- struct{}) {
		addr, stalled, goOn := stalling(t, n)
		cmd, out = subcommand(t, "backup", file, "--node", addr), new(bytes.Buffer)
		cmd.Stderr = out
		proc.Must(t, cmd.Start())
		<-stalled
		return cmd, out, goOn
	}
	cmd, out, goOn := begin(file)
	proc.Must(t, cmd.Process.Signal(syscall.SIGINT))
	if cmd.Wait() == nil || !strings.Contains(out.String(), "interrupted") {
		t.Errorf("after Ctrl-C: %s", out)
	}
	unchanged("Ctrl-C")
	close(goOn)

	var res *http.Response
	other := filepath.Join(t.TempDir(), "b.rdb")
	proc.Eventually(t, proc.Patience, "the end of the other backups", func() error {
		if log := n.LogTail(100); strings.Count(log, "not sent to its end") < 2 {
			return errors.New(log)
		}
		res = getBackup(t, n, "")
		return nil
	})
	cmd, out, goOn = begin(other)
	prints(t, 1, "RDB files already", "backup", file, "--node", n.RESP)
	n.Kill()
	close(goOn)
	if _, err := io.Copy(io.Discard, res.Body); err == nil || res.StatusCode != http.StatusOK {
		t.Errorf("over HTTP the break went unnoticed: %s", res.Status)
	}
	if cmd.Wait() == nil || !strings.Contains(out.String(), "did not arrive whole") {
		t.Errorf("after the node's death: %s", out)
	}
	if files, _ := filepath.Glob(other + "*"); files != nil {
		t.Errorf("after the node's death there are %q", files)
	}
}

func TestBackupOfAnOlderNode(t *testing.T) {
	n := proc.NewNode(t, "n1")
	n.Binary = proc.BuildReleased(t)
	n.Start().WaitReady(proc.Patience)
	prints(t, 1, "an older RaftKV", "backup", filepath.Join(t.TempDir(), "b.rdb"), "--node", n.RESP)
}
